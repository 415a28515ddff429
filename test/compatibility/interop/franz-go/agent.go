// The franz-go agent: `franz-go HOST:PORT[,HOST:PORT...] [SECURITY]`. ../agent/agent-messages.ts defines its
// protocol.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const requestTime = 30 * time.Second

var (
	common  []kgo.Opt // connection options for every client in this process
	admin   *kadm.Client
	joined  *member
	out     = bufio.NewWriter(os.Stdout)
	outLock sync.Mutex
)

// request holds an operation and the arguments of all operations.
type request struct {
	ID               int64            `json:"id"`
	Op               string           `json:"op"`
	Topic            string           `json:"topic"`
	Partitions       int32            `json:"partitions"`
	Total            int              `json:"total"`
	Codec            string           `json:"codec"`
	File             string           `json:"file"`
	From             int              `json:"from"`
	To               int              `json:"to"`
	Timestamp        int64            `json:"timestamp"`
	Group            string           `json:"group"`
	Commits          bool             `json:"commits"`
	SessionTimeoutMs int64            `json:"sessionTimeoutMs"`
	StartAt          map[string]int64 `json:"startAt"`
}

// emit writes one line. Rebalance callbacks call it from other goroutines.
func emit(message any) {
	outLock.Lock()
	defer outLock.Unlock()
	text, err := json.Marshal(message)
	if err != nil {
		panic(err)
	}
	out.Write(text)
	out.WriteByte('\n')
	out.Flush()
}

func main() {
	common = []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Args[1], ",")...)}
	if len(os.Args) > 2 {
		options, err := secured(os.Args[2])
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		common = append(common, options...)
	}
	client, err := kgo.NewClient(append(slices.Clone(common), kgo.MetadataMinAge(50*time.Millisecond))...)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	admin = kadm.NewClient(client)
	emit(map[string]any{"event": "ready", "version": version()})
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var req request
		if err := json.Unmarshal(lines.Bytes(), &req); err != nil {
			fmt.Fprintln(os.Stderr, "invalid request:", err)
			os.Exit(1)
		}
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), requestTime)
			defer cancel()
			if result, err := execute(ctx, req); err != nil {
				emit(map[string]any{"id": req.ID, "error": err.Error()})
			} else {
				emit(map[string]any{"id": req.ID, "result": result})
			}
		}()
	}
}

func version() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, dependency := range info.Deps {
			if dependency.Path == "github.com/twmb/franz-go" {
				return dependency.Version
			}
		}
	}
	return "unknown"
}

func execute(ctx context.Context, req request) (any, error) {
	switch req.Op {
	case "createTopic":
		response, err := admin.CreateTopic(ctx, req.Partitions, -1, nil, req.Topic)
		if err == nil {
			err = response.Err
		}
		return nil, err
	case "partitionCount":
		topics, err := admin.ListTopics(ctx, req.Topic)
		return len(topics[req.Topic].Partitions), err
	case "addPartitions":
		responses, err := admin.UpdatePartitions(ctx, req.Total, req.Topic)
		if err == nil {
			err = responses.Error()
		}
		return nil, err
	case "produce":
		return nil, produce(ctx, req)
	case "offsetsForTime":
		listed, err := admin.ListOffsetsAfterMilli(ctx, req.Timestamp, req.Topic)
		if err == nil {
			err = listed.Error()
		}
		offsets := map[int32]int64{}
		listed.Each(func(l kadm.ListedOffset) { offsets[l.Partition] = l.Offset })
		return offsets, err
	case "committed":
		fetched, err := admin.FetchOffsets(ctx, req.Group)
		offsets := map[int32]int64{}
		fetched.Each(func(f kadm.OffsetResponse) { offsets[f.Partition] = f.At })
		return offsets, err
	case "join":
		var err error
		joined, err = join(req)
		return nil, err
	case "leave":
		return nil, joined.leave(ctx)
	}
	return nil, fmt.Errorf("unknown operation %q", req.Op)
}
