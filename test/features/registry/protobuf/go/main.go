// Loads base64-encoded descriptors with protobuf-go, as the Go clients do. Each line of the input has a file
// name and a descriptor. A file must follow its imports.
package main

import (
	"bufio"
	"encoding/base64"
	"log"
	"os"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	_ "google.golang.org/protobuf/types/known/anypb"
	_ "google.golang.org/protobuf/types/known/apipb"
	_ "google.golang.org/protobuf/types/known/durationpb"
	_ "google.golang.org/protobuf/types/known/emptypb"
	_ "google.golang.org/protobuf/types/known/fieldmaskpb"
	_ "google.golang.org/protobuf/types/known/sourcecontextpb"
	_ "google.golang.org/protobuf/types/known/structpb"
	_ "google.golang.org/protobuf/types/known/timestamppb"
	_ "google.golang.org/protobuf/types/known/typepb"
	_ "google.golang.org/protobuf/types/known/wrapperspb"
)

func load(name string, text string) error {
	bytes, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return err
	}
	descriptor := &descriptorpb.FileDescriptorProto{}
	if err := proto.Unmarshal(bytes, descriptor); err != nil {
		return err
	}
	descriptor.Name = &name
	file, err := protodesc.NewFile(descriptor, protoregistry.GlobalFiles)
	if err != nil {
		return err
	}
	return protoregistry.GlobalFiles.RegisterFile(file)
}

func main() {
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<24)
	for lines.Scan() {
		name, text, _ := strings.Cut(lines.Text(), " ")
		if err := load(name, text); err != nil {
			log.Fatalf("%s: %v", name, err)
		}
	}
	if err := lines.Err(); err != nil {
		log.Fatal(err)
	}
}
