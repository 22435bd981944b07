// Idempotent producers of franz-go, driven by the commands that client_workload.py describes.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	var producer *kgo.Client
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		switch words := strings.Fields(input.Text()); words[0] {
		case "producer":
			if producer != nil {
				producer.Close()
			}
			producer = newProducer(number(words[2]))
		case "send":
			record := &kgo.Record{Topic: words[1], Partition: number(words[2]), Value: []byte(words[3])}
			producer.Produce(context.Background(), record, printReport)
		case "flush":
			check(producer.Flush(context.Background()))
			fmt.Println("done")
		default:
			panic("no such command: " + input.Text())
		}
	}
}

func newProducer(batchBytes int32) *kgo.Client {
	producer, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(batchBytes),
		// By default, it gives up after a few refusals for an unknown topic, and waits seconds for new metadata.
		kgo.UnknownTopicRetries(-1),
		kgo.MetadataMinAge(100*time.Millisecond),
	)
	check(err)
	return producer
}

func printReport(record *kgo.Record, err error) {
	if err != nil {
		fmt.Println(string(record.Value), "error", err)
	} else {
		fmt.Println(string(record.Value), "offset", record.Offset)
	}
}

func number(word string) int32 {
	parsed, err := strconv.ParseInt(word, 10, 32)
	check(err)
	return int32(parsed)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
