// The franz-go loads of the read rows. Arguments: MODE BROKER TOPIC COUNT.
//
//	fill    writes COUNT batches of one record
//	replay  reads COUNT records from the start, and prints the seconds that this took
//	follow  reads with COUNT groups, or without a group for 0. readers.ts describes its input and output.
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"syscall"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"
)

const recordBytes = 300

func main() {
	count, err := strconv.Atoi(os.Args[4])
	check(err)
	modes := map[string]func(string, int){"fill": fill, "replay": replay, "follow": follow}
	modes[os.Args[1]](os.Args[3], count)
}

func fill(topic string, count int) {
	client := connect(
		kgo.ProducerBatchMaxBytes(2*recordBytes),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
	)
	value := make([]byte, recordBytes)
	for range count {
		record := &kgo.Record{Topic: topic, Value: value}
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) { check(err) })
	}
	check(client.Flush(context.Background()))
}

func replay(topic string, count int) {
	start := time.Now()
	client := connect(kgo.ConsumeTopics(topic))
	for count > 0 {
		count -= poll(client).NumRecords()
	}
	fmt.Println(time.Since(start).Seconds())
}

func follow(topic string, groups int) {
	var since int64
	_, err := fmt.Scan(&since)
	check(err)
	received := make(chan float64, 100_000)
	for group := range max(groups, 1) {
		options := []kgo.Opt{kgo.ConsumeTopics(topic)}
		if groups > 0 {
			options = append(options, kgo.ConsumerGroup(fmt.Sprint(topic, "-", group)))
		}
		client := connect(options...)
		go func() {
			for {
				poll(client).EachRecord(func(record *kgo.Record) {
					if sent := int64(binary.BigEndian.Uint64(record.Value)); sent >= since {
						received <- float64(monotonicNanos()-sent) / 1e6
					}
				})
			}
		}()
	}
	for {
		var count int
		_, err := fmt.Scan(&count)
		check(err)
		latencies := make([]float64, count)
		for i := range latencies {
			latencies[i] = <-received
		}
		check(json.NewEncoder(os.Stdout).Encode(latencies))
	}
}

// monotonicNanos reads the clock of process.hrtime() in Node.js, which the time package does not expose.
func monotonicNanos() int64 {
	const clockMonotonic = 1
	var now syscall.Timespec
	syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockMonotonic, uintptr(unsafe.Pointer(&now)), 0)
	return now.Nano()
}

func connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(os.Args[2]))...)
	check(err)
	return client
}

func poll(client *kgo.Client) kgo.Fetches {
	fetches := client.PollFetches(context.Background())
	check(fetches.Err())
	return fetches
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
