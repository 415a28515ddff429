// Runs two producers and a consumer of franz-go: `franz-go BOOTSTRAP INPUT_TOPIC`. See running-clients.ts for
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
	go transact("franz-go-transactional")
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
	sendNumbers(name, func(record *kgo.Record) error {
		return client.ProduceSync(context.Background(), record).FirstErr()
	})
}

func transact(name string) {
	client := connect(kgo.DefaultProduceTopic(name), kgo.TransactionalID(name))
	sendNumbers(name, func(record *kgo.Record) error {
		if err := client.BeginTransaction(); err != nil {
			return err
		}
		if err := client.ProduceSync(context.Background(), record).FirstErr(); err != nil {
			return err
		}
		return client.EndTransaction(context.Background(), kgo.TryCommit)
	})
}

func sendNumbers(name string, send func(*kgo.Record) error) {
	for n := 0; ; n++ {
		if err := send(kgo.StringRecord(strconv.Itoa(n))); err != nil {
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
