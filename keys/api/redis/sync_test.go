package redis

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/rdb"
	"github.com/varve-db/varve/kv/memkv"
)

// beginExport returns once the file has begun. The server cannot write more until finish reads it.
func (f *fixture) beginExport() (finish func() []string) {
	near, far := net.Pipe()
	f.t.Cleanup(func() { near.Close() })
	go f.ServeConn(f.t.Context(), far)
	fmt.Fprint(near, "REPLCONF rdb-only 1\r\nSYNC\r\n")
	source := bufio.NewReader(near)
	ok, _ := source.ReadString('\n')
	header, _ := source.ReadString('\n')
	if !strings.HasPrefix(ok+header, "+OK\r\n$EOF:") {
		f.t.Fatal(ok, header)
	}
	return func() (records []string) {
		file, err := rdb.NewReader(source, nil)
		if err != nil {
			f.t.Fatal(err)
		}
		for file.Next() {
			text := fmt.Sprintf("%d %s", file.Database, file.Key) + strings.Repeat(" expires", oneIf(file.Expires != 0))
			file.Elements(func(e *rdb.Element) bool {
				text += " " + string(e.Name)
				return true
			})
			if file.Type == rdb.String {
				text += " " + string(file.Text)
			} else if file.Type > rdb.Foreign {
				text = string(file.Text)
			}
			records = append(records, text)
		}
		if mark, _ := io.ReadAll(source); file.Err() != nil || "$EOF:"+string(mark)+"\r\n" != header {
			f.t.Fatalf("%v; the file ends with %q", file.Err(), mark)
		}
		slices.Sort(records)
		return records
	}
}

func TestSyncGivesOneMomentWhileOthersWrite(t *testing.T) {
	f := startSet(t, memkv.New(memkv.Options{}), persist.Options{Policies: []persist.Policy{{}, {}, {Durability: persist.None}}}, Options{})
	c := f.dial()
	c.Do("FUNCTION", "LOAD", runLibrary)
	converse(t, c, `
		SYNC -> varve export redis
		REPLCONF listening-port 1 -> does not support
		RPUSH l b -> :1
		LPUSH l a -> :2
		SWAPDB 0 1 -> OK
		SET s old EX 1000 -> OK
		SELECT 2 -> OK
		SADD cache m -> :1
		SELECT 0 -> OK`)
	finish := f.beginExport()
	converse(t, c, "SET s new -> OK\nSET later v -> OK\nREPLCONF rdb-only 1 -> OK\nSYNC -> one at a time")
	want := []string{runLibrary, "0 s expires old", "1 l a b", "2 cache m", "database 2 has durability none, so its keys are not of one moment"}
	if got := finish(); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

func TestSyncReadsReplicatedDatabases(t *testing.T) {
	f := startReplicated(t, Options{})
	pairs := []string{"MSET"}
	for i := range 300 {
		pairs = append(pairs, fmt.Sprint("k", i), "v")
	}
	c := f.dial()
	c.Expect("OK", pairs...)
	converse(t, c, "HSET h f v -> :1\nEXPIRE h 1000 -> :1")
	if got := f.beginExport()(); len(got) != 302 || got[0] != "0 h expires f" || got[1] != "0 k0 v" {
		t.Errorf("%q", got)
	}
}

func TestSyncNeedsReadAndAdmin(t *testing.T) {
	for _, rights := range []api.Rights{api.Read | api.Write, api.Admin | api.Write} {
		f := start(t, Options{Authenticate: func(string, string, net.Addr) (api.Rights, error) { return rights, nil }})
		converse(t, f.dial(), "REPLCONF rdb-only 1 -> OK\nSYNC -> NOPERM")
	}
}

func TestFunctionPayloadIsThatOfRedis(t *testing.T) {
	footer, _ := hex.DecodeString("0a00d83b4dd973a55034") // from Redis 7.0
	payload := "\xf5\x40\x46#!lua name=lib\nredis.register_function('one', function() return 1 end)" + string(footer)
	c := start(t, Options{}).dial()
	c.Expect("+OK", "FUNCTION", "RESTORE", payload)
	c.Expect(":1", "FCALL", "one", "0")
	c.Expect(strconv.Quote(payload), "FUNCTION", "DUMP")
	c.Expect("Unknown argument LIBRARYNAME", "FUNCTION", "LIST", "LIBRARYNAME", "a", "LIBRARYNAME", "b")
}
