// Runs a producer and a consumer of franz-go: `franz-go BOOTSTRAP INPUT_TOPIC`. See running-clients.ts for
// the output.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	go produce("franz-go-producer")
	go consume("franz-go-consumer")
	io.Copy(io.Discard, os.Stdin)
}

func connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(os.Args[1]))...)
	if err != nil {
		panic(err)
	}
	return client
}

func produce(name string) {
	client := connect(kgo.DefaultProduceTopic(name))
	for n := 0; ; n++ {
		record := kgo.StringRecord(strconv.Itoa(n))
		if err := client.ProduceSync(context.Background(), record).FirstErr(); err != nil {
			fmt.Println(name, "failed", err)
			return
		}
		fmt.Println(name, "ok", n)
		time.Sleep(100 * time.Millisecond)
	}
}

func consume(name string) {
	client := connect(kgo.ConsumerGroup(name), kgo.ConsumeTopics(os.Args[2]))
	for {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) { fmt.Println(name, "error", err) })
		fetches.EachRecord(func(r *kgo.Record) { fmt.Printf("%s ok %d:%d\n", name, r.Partition, r.Offset) })
	}
}
