package etcd

import (
	"context"
	"fmt"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// The Go types of the Lock service are in the module of etcd's server. Its four messages are
// declared here, so that Varve does not depend on that module.
const (
	lockServiceName = "v3lockpb.Lock"
	lockMethod      = "/" + lockServiceName + "/Lock"
	unlockMethod    = "/" + lockServiceName + "/Unlock"
)

var lockMessages = sync.OnceValue(func() protoreflect.MessageDescriptors {
	type field = descriptorpb.FieldDescriptorProto
	bytesField := func(name string, number int32) *field {
		return &field{Name: &name, Number: &number, Type: descriptorpb.FieldDescriptorProto_TYPE_BYTES.Enum()}
	}
	lease := &field{Name: new("lease"), Number: new(int32(2)), Type: descriptorpb.FieldDescriptorProto_TYPE_INT64.Enum()}
	header := &field{
		Name: new("header"), Number: new(int32(1)),
		Type: descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum(), TypeName: new(".etcdserverpb.ResponseHeader"),
	}
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name: new("v3lock.proto"), Package: new("v3lockpb"), Syntax: new("proto3"), Dependency: []string{pb.File_rpc_proto.Path()},
		MessageType: []*descriptorpb.DescriptorProto{
			{Name: new("LockRequest"), Field: []*field{bytesField("name", 1), lease}},
			{Name: new("LockResponse"), Field: []*field{header, bytesField("key", 2)}},
			{Name: new("UnlockRequest"), Field: []*field{bytesField("key", 1)}},
			{Name: new("UnlockResponse"), Field: []*field{header}},
		},
	}, protoregistry.GlobalFiles)
	if err != nil {
		panic(fmt.Sprintf("etcd: declare the Lock service: %v", err))
	}
	return file.Messages()
})

// lockMessage is a request or a response of the Lock service.
type lockMessage struct{ *dynamicpb.Message }

func newLockMessage(name string) lockMessage {
	return lockMessage{dynamicpb.NewMessage(lockMessages().ByName(protoreflect.Name(name)))}
}

func (m lockMessage) get(field protoreflect.Name) protoreflect.Value {
	return m.Get(m.Descriptor().Fields().ByName(field))
}

func (m lockMessage) set(field protoreflect.Name, v any) {
	if message, ok := v.(proto.Message); ok {
		v = message.ProtoReflect()
	}
	m.Set(m.Descriptor().Fields().ByName(field), protoreflect.ValueOf(v))
}

// GetHeader lets the interceptor complete the header. It returns nil for a message without one.
func (m lockMessage) GetHeader() *pb.ResponseHeader {
	h, _ := m.get("header").Message().Interface().(*pb.ResponseHeader)
	return h
}

func (s *Server) registerLocks(r grpc.ServiceRegistrar) {
	r.RegisterService(&grpc.ServiceDesc{ServiceName: lockServiceName, HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{
		lockCall("Lock", func(ctx context.Context, request, response lockMessage) error {
			key, newest, err := s.lock(ctx, request.get("name").Bytes(), request.get("lease").Int())
			response.set("header", header(newest))
			response.set("key", key)
			return err
		}),
		lockCall("Unlock", func(ctx context.Context, request, response lockMessage) error {
			deleted, err := kvService{Server: s}.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: request.get("key").Bytes()})
			response.set("header", header(deleted.GetHeader().GetRevision()))
			return err
		}),
	}}, s)
}

func lockCall(name string, serve func(ctx context.Context, request, response lockMessage) error) grpc.MethodDesc {
	info := &grpc.UnaryServerInfo{FullMethod: "/" + lockServiceName + "/" + name}
	return grpc.MethodDesc{MethodName: name, Handler: func(_ any, ctx context.Context, decode func(any) error, around grpc.UnaryServerInterceptor) (any, error) {
		request := newLockMessage(name + "Request")
		if err := decode(request); err != nil {
			return nil, err
		}
		return around(ctx, request, info, func(ctx context.Context, _ any) (any, error) {
			response := newLockMessage(name + "Response")
			return response, serve(ctx, request, response)
		})
	}}
}
