package shardtest

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
)

func TestMongoCommitIsKnownAfterAKillAndAMove(t *testing.T) {
	l := layout{shards: []int{1, 1}, flagsOf: map[int][]string{}}
	for i := 1; i <= 2; i++ {
		l.flagsOf[i] = []string{fmt.Sprintf("--mongo.listen=127.0.0.%d:27017", i)}
	}
	withFleet(t, l, func(f *fleet) {
		const place, ok = "/api/v1/admin/cluster/place?database=shop&shard=", "ok\x00\x00\x00\x00\x00\x00\x00\xf0\x3f"
		step := func(node int, session, database string, command bson.D) string {
			lsid := bson.M{"id": bson.Binary{Subtype: bson.TypeBinaryUUID, Data: fmt.Appendf(nil, "%16s", session)}}
			command = append(command, bson.D{{Key: "lsid", Value: lsid}, {Key: "txnNumber", Value: int64(1)}, {Key: "autocommit", Value: false}}...)
			return f.talk(node, "27017", f.mongoMessageTo(database, command...))
		}
		begin := func(session string) {
			insert := bson.D{{Key: "insert", Value: "c"}, {Key: "documents", Value: bson.A{bson.M{"_id": session}}}, {Key: "startTransaction", Value: true}}
			f.contains("the first command", step(1, session, "shop", insert), ok, "recoveryToken")
		}
		commit := bson.D{{Key: "commitTransaction", Value: 1}, {Key: "recoveryToken", Value: bson.M{"database": "shop"}}}

		f.demand(1, http.MethodPost, place+"2", "")
		kill := f.mongoMessageTo("admin", bson.E{Key: "killSessions", Value: bson.A{}})
		f.contains("killSessions", f.talk(1, "27017", kill), ok, "on shard 1 are ended")
		begin("done")
		f.contains("a commit without its token", step(1, "done", "admin", bson.D{commit[0]}), ok)
		begin("killed")
		f.kill(2)
		f.start(2)
		f.awaitReady(2)
		f.contains("after the kill", step(2, "done", "admin", commit), ok)
		f.contains("a lost transaction", step(2, "killed", "admin", commit), "NoSuchTransaction")
		begin("moved")
		f.demand(1, http.MethodPost, place+"1", "")
		f.contains("after the move", step(2, "done", "admin", commit), ok)
		f.contains("a transaction that stayed behind", step(2, "moved", "admin", commit), "NoSuchTransaction")
		f.demand(1, http.MethodPost, place+"2", "")
		f.contains("after the move back", step(2, "moved", "admin", commit), "TransientTransactionError")
		f.contains("the documents", f.get(1, "/kv/docs/shop.c"), `[{"_id":"done"}]`)
	})
}

func TestALostLeaderFreesTheDocumentsOfItsTransactions(t *testing.T) {
	l := layout{shards: []int{3}, flagsOf: map[int][]string{}}
	for i := 1; i <= 3; i++ {
		l.flagsOf[i] = []string{fmt.Sprintf("--mongo.listen=127.0.0.%d:27017", i)}
	}
	withFleet(t, l, func(f *fleet) {
		old := f.leader(1)
		entry := old%3 + 1
		send := func(database, session, command string) (reply func() string) {
			var fields bson.D
			const numbered = `{%s,"lsid":{"id":{"$uuid":"00000000-0000-4000-8000-00000000000%s"}},"txnNumber":{"$numberLong":"1"}}`
			f.must(bson.UnmarshalExtJSON(fmt.Appendf(nil, numbered, command, session), false, &fields))
			conn, err := f.client.Transport.(*http.Transport).DialContext(f.t.Context(), "tcp", f.nodes[entry].address+":27017")
			f.must(err)
			f.t.Cleanup(func() { _ = conn.Close() })
			f.must(conn.SetDeadline(time.Now().Add(40 * time.Second))) // less than a transaction's lifetime
			_, err = conn.Write(f.mongoMessageTo(database, fields...))
			f.must(err)
			return func() string {
				_, err := io.CopyN(io.Discard, conn, 21)
				f.must(err)
				body, err := bson.ReadDocument(conn)
				f.must(err)
				return body.String()
			}
		}
		const add = `"update":"c","updates":[{"q":{"_id":1},"u":{"$inc":{"n":%d}},"upsert":true}]`
		f.contains("the first write", send("shop", "a", fmt.Sprintf(add, 1))(), "upserted")
		f.contains("the transaction", send("shop", "b", fmt.Sprintf(add, 10)+`,"autocommit":false,"startTransaction":true`)(), "nModified")
		waiting := send("shop", "c", fmt.Sprintf(add, 100))
		time.Sleep(15 * time.Second) // longer than a command waits for a leader
		f.contains("while the write waits", f.get(entry, "/kv/docs/shop.c"), `"n":1}`)
		f.kill(old)
		f.contains("the waiting write", waiting(), "RetryableWriteError")
		f.contains("the driver's second try", send("shop", "c", fmt.Sprintf(add, 100))(), "nModified")
		f.contains("the commit", send("admin", "b", `"commitTransaction":1,"autocommit":false`)(), "TransientTransactionError")
		f.contains("the document", f.get(entry, "/kv/docs/shop.c"), `"n":101}`)
	})
}
