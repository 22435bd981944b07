// Run these tests with `go test`, and with `tinykraft` on the PATH.
package orders

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A producer sends a record again when its acknowledgement is lost. Only an idempotent one avoids the duplicate.
func TestLostAcknowledgement(t *testing.T) {
	for _, test := range []struct {
		name    string
		options []kgo.Opt
		stored  []string
	}{
		{"idempotent", nil, []string{"tea", "cake"}},
		{"not idempotent", []kgo.Opt{kgo.DisableIdempotentWrite()}, []string{"tea", "tea", "cake"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			cluster := startCluster(t, "--topic", "orders")
			var fault struct{ ID, Hits int }
			cluster.call(t, "POST", "/faults/disconnect", `{"api": "Produce", "when": "after"}`, &fault)

			send(t, connect(t, cluster, test.options...), "tea", "cake")

			cluster.call(t, "GET", fmt.Sprintf("/faults/%d", fault.ID), "", &fault)
			if fault.Hits != 1 {
				t.Errorf("lost %d acknowledgements, want 1", fault.Hits)
			}
			if got := readUntil(t, cluster, "cake"); !slices.Equal(got, test.stored) {
				t.Errorf("stored %q, want %q", got, test.stored)
			}
		})
	}
}

func TestKilledLeader(t *testing.T) {
	cluster := startCluster(t, "--brokers", "3", "--topic", "orders")
	producer := connect(t, cluster)
	send(t, producer, "tea", "cake")

	var before, after struct{ Leader int }
	cluster.call(t, "GET", "/topics/orders/partitions/0", "", &before)
	cluster.call(t, "POST", fmt.Sprintf("/nodes/%d/kill", before.Leader), "", nil)
	send(t, producer, "milk", "bread")

	cluster.call(t, "GET", "/topics/orders/partitions/0", "", &after)
	if after.Leader == before.Leader {
		t.Errorf("node %d is still the leader", before.Leader)
	}
	if got, want := readUntil(t, cluster, "bread"), []string{"tea", "cake", "milk", "bread"}; !slices.Equal(got, want) {
		t.Errorf("stored %q, want %q", got, want)
	}
}

func connect(t *testing.T, cluster testCluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	seeds := kgo.SeedBrokers(strings.Split(cluster.BootstrapServers, ",")...)
	// By default the client asks for a new leader only every 5 seconds.
	client, err := kgo.NewClient(append(options, seeds, kgo.MetadataMinAge(100*time.Millisecond))...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

func send(t *testing.T, producer *kgo.Client, values ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, value := range values {
		must(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())
	}
}

// readUntil reads the topic from its beginning until the value last has arrived.
func readUntil(t *testing.T, cluster testCluster, last string) []string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	consumer := connect(t, cluster, kgo.ConsumeTopics("orders"))
	var values []string
	for !slices.Contains(values, last) {
		fetches := consumer.PollFetches(ctx)
		must(t, fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) { values = append(values, string(record.Value)) })
	}
	return values
}
