//go:build e2e

package smoke

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/prompb"
	"go.mongodb.org/mongo-driver/v2/bson"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/varve-db/varve/e2e/processtest"
)

func TestProtocolsOfSamples(t *testing.T) {
	t.Parallel()
	n := processtest.NewNode(t)
	otlp := n.Listen("--otlp.grpc-listen")
	start(n)
	at := sampled.UnixMilli()
	request(t, n, "POST /api/v1/import/prometheus", fmt.Sprintln("by_text 7", at))
	request(t, n, "POST /api/v1/import", fmt.Sprintf(`{"metric":{"__name__":"by_json"},"values":[7],"timestamps":[%d]}`, at))
	request(t, n, "POST /api/v1/import/csv?format=1:metric:by_csv,2:time:unix_ms", fmt.Sprintf("7,%d\n", at))
	request(t, n, "POST /api/v2/write", fmt.Sprintln("by influx=7", sampled.UnixNano()))
	request(t, n, "POST /v1/metrics", string(otlpGauge("by_otlp", 7)), "Content-Type", "application/x-protobuf")
	callGRPC(t, otlp, "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export", otlpGauge("by_grpc", 7))
	for _, name := range []string{"by_text", "by_json", "by_csv", "by_influx", "by_otlp", "by_grpc"} {
		t.Run(name, func(t *testing.T) {
			contains(t, request(t, n, fmt.Sprintf("GET /api/v1/query?query=%s&time=%d", name, sampled.Unix()), ""), `,"7"]`)
		})
	}
	t.Run("remote read", func(t *testing.T) {
		reply := postRemote(t, n, "/api/v1/read", &prompb.ReadRequest{Queries: []*prompb.Query{{
			StartTimestampMs: at, EndTimestampMs: at, Matchers: []*prompb.LabelMatcher{{Name: "__name__", Value: "by_text"}},
		}}})
		raw, err := snappy.Decode(nil, []byte(reply))
		check(t, err)
		var response prompb.ReadResponse
		check(t, response.Unmarshal(raw))
		contains(t, response.String(), fmt.Sprint("value:7 timestamp:", at))
	})
	t.Run("web UI", func(t *testing.T) {
		contains(t, request(t, n, "GET /", "", "Accept", "text/html"), "<script")
	})
}

func TestProtocolsOfKeys(t *testing.T) {
	t.Parallel()
	n := processtest.NewNode(t)
	redis, mongo, etcd := n.Listen("--redis.listen"), n.Listen("--mongo.listen"), n.Listen("--etcd.listen")
	start(n)
	t.Run("Redis", func(t *testing.T) {
		reply, err := io.ReadAll(send(t, redis, []byte("SET colour blue\r\nGET colour\r\nQUIT\r\n")))
		check(t, err)
		contains(t, string(reply), "+OK\r\n$4\r\nblue\r\n")
	})
	t.Run("MongoDB", func(t *testing.T) {
		callMongo(t, mongo, `{"insert":"users","documents":[{"_id":1,"name":"Ada"}],"$db":"shop"}`)
		contains(t, callMongo(t, mongo, `{"find":"users","filter":{"_id":1},"$db":"shop"}`), `"Ada"`)
	})
	t.Run("etcd", func(t *testing.T) {
		key := field(1, []byte("colour"))
		callGRPC(t, etcd, "/etcdserverpb.KV/Put", slices.Concat(key, field(2, []byte("green"))))
		contains(t, callGRPC(t, etcd, "/etcdserverpb.KV/Range", key), "green")
	})
	t.Run("documents", func(t *testing.T) {
		request(t, n, "POST /kv/docs/cities", `{"name":"Paris","river":"Seine"}`)
		contains(t, request(t, n, "POST /kv/docs/cities/_find", `{"filter":{"river":"Seine"}}`), `"name":"Paris"`)
	})
	t.Run("topics", func(t *testing.T) {
		request(t, n, "PUT /kv/topics/orders", "{}")
		request(t, n, "PUT /kv/topics/orders/groups/billing", "")
		request(t, n, "POST /kv/topics/orders/messages", "order 17")
		contains(t, request(t, n, "GET /kv/topics/orders/groups/billing/messages", ""), `"data":"order 17"`)
	})
}

// field encodes a string or a message as a field of protobuf.
func field(number protowire.Number, parts ...[]byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), slices.Concat(parts...))
}

// otlpGauge encodes a request with one data point.
func otlpGauge(name string, value float64) []byte {
	at := protowire.AppendFixed64(protowire.AppendTag(nil, 3, protowire.Fixed64Type), uint64(sampled.UnixNano()))
	number := protowire.AppendFixed64(protowire.AppendTag(nil, 4, protowire.Fixed64Type), math.Float64bits(value))
	gauge := field(5, field(1, at, number))
	metric := field(2, field(1, []byte(name)), gauge)
	scope := field(2, metric)
	return field(1, scope)
}

// callMongo sends a command as OP_MSG. The command and the reply are Extended JSON.
func callMongo(t *testing.T, address, text string) string {
	t.Helper()
	const opMessage = 2013
	var document bson.Raw
	check(t, bson.UnmarshalExtJSON([]byte(text), false, &document))
	header := struct {
		Length, ID, ResponseTo, Operation, Flags int32
		SectionKind                              byte
	}{Operation: opMessage}
	header.Length = int32(binary.Size(header) + len(document))
	message, err := binary.Append(nil, binary.LittleEndian, header)
	check(t, err)
	reply := send(t, address, append(message, document...))
	check(t, binary.Read(reply, binary.LittleEndian, &header))
	document, err = bson.ReadDocument(reply)
	check(t, err)
	return document.String()
}
