package etcd

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/varve-db/varve/internal/seeds"
)

var rewrite = flag.Bool("rewrite", false, "record etcd's answers for the tests of keys/api/etcd")

// text is a message on one line, without the spaces that prototext adds at random.
func text(m proto.Message) string {
	return strings.Join(strings.Fields(prototext.MarshalOptions{}.Format(m)), " ")
}

func dial(t testing.TB, s *server) *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///"+s.address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	t.Cleanup(func() { must(t, conn.Close()) })
	return conn
}

// answer makes a call, and returns its result without the IDs of the server.
func (g *generator) answer(ctx context.Context, conn *grpc.ClientConn, c call) string {
	if err := conn.Invoke(ctx, c.method, c.request, c.response); err != nil {
		return fmt.Sprintf("error %s: %s", status.Code(err), status.Convert(err).Message())
	}
	h := c.response.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader()
	h.ClusterId, h.MemberId, h.RaftTerm, g.revision = 0, 0, 0, h.GetRevision()
	return text(c.response)
}

// failedPrecondition reports the errors of which a transaction may have several. Releases of
// etcd differ in which one they name.
func failedPrecondition(answer string) bool {
	return strings.HasSuffix(answer, " not found") || strings.Contains(answer, "required revision")
}

// TestSameAnswersAsEtcd takes its number of calls from VARVE_CALLS.
func TestSameAnswersAsEtcd(t *testing.T) {
	t.Parallel()
	reference, varve := startEtcd(t), startVarve(t)
	theirs, ours := dial(t, reference), dial(t, varve)
	options := []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(1)}
	events := [2]*eventLog{{watch: connect(t, reference).Watch(t.Context(), "", options...)}, {watch: connect(t, varve).Watch(t.Context(), "", options...)}}
	g, failures := &generator{Rand: newRandom(0)}, 0
	var transcript strings.Builder
	for i := range seeds.Count(t, "VARVE_CALLS", 500, 30_000) {
		c := g.call()
		if c.method == pb.KV_Compact_FullMethodName {
			compareEvents(t, events, g.revision)
		}
		want, got := g.answer(t.Context(), theirs, c), g.answer(t.Context(), ours, c)
		if got != want && (c.method != pb.KV_Txn_FullMethodName || !failedPrecondition(got) || !failedPrecondition(want)) {
			t.Fatalf("call %d: %s\nVarve: %s\netcd:  %s", i, c, got, want)
		}
		if strings.HasPrefix(want, "error") {
			failures++
		}
		if got == want && i < 400 {
			fmt.Fprintf(&transcript, "%s\n\t%s\n", strings.TrimPrefix(c.String(), "/etcdserverpb."), want)
		}
	}
	compareEvents(t, events, g.revision)
	t.Logf("%d revisions, %d events, %d refused calls", g.revision, events[0].count, failures)
	if *rewrite {
		must(t, os.WriteFile("../../keys/api/etcd/testdata/answers.txt", []byte(transcript.String()), 0o600))
	}
}

type eventLog struct {
	watch    clientv3.WatchChan
	revision int64
	count    int
}

// upTo returns the next events.
func (l *eventLog) upTo(t *testing.T, revision int64) (lines []string) {
	for max(l.revision, 1) < revision {
		response, open := <-l.watch
		if !open || response.Err() != nil {
			t.Fatalf("the watch has ended: %v", response.Err())
		}
		changed := map[string]int64{}
		for _, e := range response.Events {
			if changed[string(e.Kv.GetKey())] == e.Kv.GetModRevision() {
				e.PrevKv = nil // etcd takes it from the revision before, and Varve from the change before
			}
			changed[string(e.Kv.GetKey())] = e.Kv.GetModRevision()
			lines = append(lines, fmt.Sprint(e.Type, " ", text(e.Kv), " after ", text(e.PrevKv)))
			l.revision, l.count = e.Kv.GetModRevision(), l.count+1
		}
	}
	return lines
}

func compareEvents(t *testing.T, logs [2]*eventLog, revision int64) {
	want, got := logs[0].upTo(t, revision), logs[1].upTo(t, revision)
	if len(got) != len(want) {
		t.Fatalf("events of Varve: %q\nof etcd: %q", got, want)
	}
	for i := range want {
		if got[i] != want[i] {
			t.Fatalf("event of Varve: %s\nof etcd:        %s", got[i], want[i])
		}
	}
}
