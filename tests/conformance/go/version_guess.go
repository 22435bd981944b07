// Prints the release of Kafka that franz-go takes a broker for, as KMinion shows it. The argument is HOST:PORT.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

func main() {
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Args[1]))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "version-guess", "1"
	response, err := request.RequestWith(context.Background(), client)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(kversion.FromApiVersionsResponse(response).VersionGuess())
}
