// The agent for franz-go and its sr package. See ../jobs.ts for its input and output.
//
// The sr package has no codecs. The agent compiles the schema text that the registry returns with hamba/avro
// or protocompile.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/bufbuild/protocompile"
	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

type definition struct{ Text string }

type job struct {
	Action, Bootstrap, URL string
	Count                  int
	Formats                []struct {
		Type                    sr.SchemaType
		Topic, ReferenceName    string
		Reference, Incompatible definition
		Writes                  []struct {
			Key    string
			Schema definition
			Value  map[string]any
		}
	}
}

var ctx = context.Background()

func main() {
	var j job
	check(json.NewDecoder(os.Stdin).Decode(&j))
	registry := must(sr.NewClient(sr.URLs(j.URL), sr.HTTPClient(&http.Client{Timeout: time.Minute})))
	result := map[string]map[string]any{}
	if j.Action == "write" {
		write(j, registry)
		callRestMethods(registry)
	} else {
		result = read(j, registry)
	}
	check(json.NewEncoder(os.Stdout).Encode(result))
}

func write(j job, registry *sr.Client) {
	// KafkaJS has no codec for Snappy, which is the default.
	producer := must(kgo.NewClient(kgo.SeedBrokers(j.Bootstrap), kgo.ProducerBatchCompression(kgo.NoCompression())))
	defer producer.Close()
	for _, format := range j.Formats {
		name, subject := format.ReferenceName, format.Topic+"-value"
		customer := must(registry.CreateSchema(ctx, name, sr.Schema{Type: format.Type, Schema: format.Reference.Text}))
		schema := sr.Schema{Type: format.Type, References: []sr.SchemaReference{{Name: name, Subject: name, Version: customer.Version}}}
		for _, item := range format.Writes {
			schema.Schema = item.Schema.Text
			id := must(registry.CreateSchema(ctx, subject, schema)).ID
			item.Value["amount"] = int(item.Value["amount"].(float64))
			value := must(serdeFor(registry, id).Encode(item.Value))
			record := &kgo.Record{Topic: format.Topic, Key: []byte(item.Key), Value: value}
			check(producer.ProduceSync(ctx, record).FirstErr())
		}
		schema.Schema = format.Incompatible.Text
		_, err := registry.CreateSchema(ctx, subject, schema)
		expectCode(err, sr.ErrIncompatibleSchema)
	}
}

func read(j job, registry *sr.Client) map[string]map[string]any {
	consumer := must(kgo.NewClient(kgo.SeedBrokers(j.Bootstrap)))
	defer consumer.Close()
	result := map[string]map[string]any{}
	for _, format := range j.Formats {
		consumer.AddConsumeTopics(format.Topic)
		result[format.Topic] = map[string]any{}
	}
	for remaining := j.Count * len(j.Formats); remaining > 0; {
		fetches := consumer.PollFetches(ctx)
		check(fetches.Err())
		for _, record := range fetches.Records() {
			id, _, err := new(sr.ConfluentHeader).DecodeID(record.Value)
			check(err)
			var value map[string]any
			if err := serdeFor(registry, id).Decode(record.Value, &value); err != nil {
				result[record.Topic][string(record.Key)] = err.Error()
			} else {
				result[record.Topic][string(record.Key)] = value
			}
			remaining--
		}
	}
	return result
}

// serdeFor returns a serde for the values of a schema that it fetches by id.
func serdeFor(registry *sr.Client, id int) *sr.Serde {
	schema := must(registry.SchemaByID(ctx, id))
	reference := schema.References[0]
	customer := must(registry.SchemaTextByVersion(ctx, reference.Subject, reference.Version))
	options := []sr.EncodingOpt{sr.EncodeFn(json.Marshal), sr.DecodeFn(json.Unmarshal)}
	switch schema.Type {
	case sr.TypeAvro:
		cache := &avro.SchemaCache{}
		must(avro.ParseWithCache(customer, "", cache))
		order := must(avro.ParseWithCache(schema.Schema, "", cache))
		options = []sr.EncodingOpt{
			sr.EncodeFn(func(value any) ([]byte, error) { return avro.Marshal(order, value) }),
			sr.DecodeFn(func(data []byte, value any) error { return avro.Unmarshal(order, data, value) }),
		}
	case sr.TypeProtobuf:
		files := protocompile.SourceAccessorFromMap(map[string]string{"order.proto": schema.Schema, reference.Name: customer})
		compiler := protocompile.Compiler{Resolver: &protocompile.SourceResolver{Accessor: files}}
		order := dynamicpb.NewMessage(must(compiler.Compile(ctx, "order.proto"))[0].Messages().Get(0))
		options = []sr.EncodingOpt{
			sr.Index(0),
			sr.EncodeFn(func(value any) ([]byte, error) {
				check(protojson.Unmarshal(must(json.Marshal(value)), order))
				return proto.Marshal(order)
			}),
			sr.DecodeFn(func(data []byte, value any) error {
				if err := proto.Unmarshal(data, order); err != nil {
					return err
				}
				return json.Unmarshal(must(protojson.Marshal(order)), value)
			}),
		}
	}
	serde := sr.NewSerde()
	serde.Register(id, map[string]any{}, options...)
	return serde
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func expectCode(err error, expected *sr.Error) {
	var response *sr.ResponseError
	if !errors.As(err, &response) || response.ErrorCode != expected.Code {
		panic(fmt.Sprintf("expected error code %d, got %v", expected.Code, err))
	}
}
