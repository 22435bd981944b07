// An idempotent producer of franz-go, for tests/crash/test_first_batch.py. The arguments are HOST:PORT and the highest version of
// Produce. It sends a record for each input line "TOPIC PARTITION VALUE" without waiting, and prints "VALUE OFFSET" or
// "VALUE ERROR".
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

func main() {
	version, err := strconv.Atoi(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), int16(version))
	client, err := kgo.NewClient(
		kgo.SeedBrokers(os.Args[1]),
		kgo.MaxVersions(versions),
		kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	for {
		var topic, value string
		var partition int32
		if _, err := fmt.Scanln(&topic, &partition, &value); err != nil {
			return
		}
		record := &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)}
		client.Produce(context.Background(), record, func(record *kgo.Record, err error) {
			if err != nil {
				fmt.Println(value, err)
			} else {
				fmt.Println(value, record.Offset)
			}
		})
	}
}
