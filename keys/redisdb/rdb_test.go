package redisdb

import (
	"encoding/binary"
	"encoding/hex"
	"hash/crc64"
	"os"
	"strings"
	"testing"

	"github.com/varve-db/varve/keys/redisdb/memorytest"
)

// recordedPayloads returns what real servers dumped, by "server/key".
func recordedPayloads(t testing.TB) map[string]string {
	text, err := os.ReadFile("../../keys/rdb/testdata/payloads.txt")
	must(t, err)
	all := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); words[0] != "#" {
			payload, _ := hex.DecodeString(words[2])
			all[words[0]+"/"+words[1]] = string(payload)
		}
	}
	return all
}

func (s *session) restoreExpecting(want, key, payload string, options ...string) {
	s.t.Helper()
	s.exec(memorytest.Args(append([]string{"restore", key, "0", payload}, options...)...))
	if !strings.Contains(s.replied(), want) {
		s.t.Errorf("RESTORE %s: got %s, want %s", key, s.replied(), want)
	}
}

func TestRestoreTakesPayloadsOfRealServers(t *testing.T) {
	s, second, older := newSession(t, Options{}), newSession(t, Options{}), newSession(t, Options{})
	foreign := map[string]string{"redis-8.8/vectors": "module type vectorset", "redis-8.8/array": "type array"}
	for key, payload := range recordedPayloads(t) {
		if foreign[key] != "" {
			s.restoreExpecting(foreign[key], key, payload)
			continue
		}
		s.restoreExpecting("+OK", key, payload)
		second.restoreExpecting("+OK", key, s.dump(key))
		e := s.find([]byte(key))
		older.restoreExpecting("+OK", key, string(s.appendDump(nil, &e)))
	}
	if s.digest() != second.digest() || s.digest() != older.digest() {
		t.Error("the keys differ after DUMP and RESTORE")
	}
	s.script(`
		lrange redis-6.2/list 2 3 -> *2 13 -1
		zrange redis-7.0/zset 0 -1 -> *3 b a 7
		hpexpiretime valkey-9.1/timed fields 2 b c -> *2 :-1 :4000000000500
		hpexpiretime redis-8.8/timedwide fields 2 b c -> *2 :-1 :4000000000500
		xpending redis-8.8/stream g 2 + 1 -> *1 *4 2-0 c :999000 :3`)
	s.checkReplica()
}

func TestDumpHasTheOldestVersion(t *testing.T) {
	s := newSession(t, Options{})
	s.script(everyType + "\nxadd plain 1 f v\nhsetex timed ex 9 fields 1 f v")
	for key, want := range map[string]byte{"s": 6, "l": 6, "t": 6, "h": 6, "z": 8, "plain": 9, "x": 10, "timed": 12} {
		if payload := s.dump(key); payload[len(payload)-10] != want {
			t.Errorf("%s: %x", key, payload)
		}
	}
}

func TestRestoreAppendsPieces(t *testing.T) {
	s := newSession(t, Options{})
	s.script(everyType + "\nxadd later 5 f v")
	s.restoreExpecting("+OK", "s", s.dump("s"), "append")
	s.restoreExpecting("+OK", "l", s.dump("l"), "append")
	s.restoreExpecting("+OK", "x", s.dump("later"), "append")
	s.restoreExpecting("do not follow", "x", s.dump("later"), "append")
	s.restoreExpecting("WRONGTYPE", "l", s.dump("h"), "append")
	s.restoreExpecting("WRONGTYPE", "s", s.dump("h"), "append")
	s.restoreExpecting("no such key", "absent", s.dump("h"), "append")
	s.restoreExpecting("Bad data", "l", sealPayload("\x01\x02\x01c\x06\x00"), "append")
	s.script("get s -> vv\npttl s -> :1\nlrange l 0 -1 -> *4 a b a b\nxlen x -> :2\nxpending x g -> *4 :1...")
	s.checkReplica()
}

func TestPiecesMakeALargeBitmap(t *testing.T) {
	s := newSession(t, Options{})
	s.script("setbit b 536870911 1\nset piece x")
	s.restoreExpecting("+OK", "b", s.dump("piece"), "append")
	s.script("getrange b 67108864 -1 -> x")
}

func sealPayload(body string) string {
	return string(binary.LittleEndian.AppendUint64([]byte(body), ^crc64.Update(1<<64-1, crc64.MakeTable(0x95ac9329ac4bc9b5), []byte(body))))
}

func FuzzRestoreOfRedis(f *testing.F) {
	for key, payload := range recordedPayloads(f) {
		if !strings.HasPrefix(key, "redis-7") {
			f.Add(payload[:len(payload)-checksumBytes])
		}
	}
	f.Fuzz(func(t *testing.T, body string) {
		s := newSession(t, Options{})
		s.execChecked(memorytest.Args("restore", "k", "0", sealPayload(body)))
		if s.do("exists k") == ":1" {
			s.restoreExpecting("+OK", "again", s.dump("k"))
		}
		s.execChecked(memorytest.Args("restore", "k", "0", sealPayload(body), "append"))
		for command := range strings.SplitSeq("hgetall k;xadd k * f v;xinfo stream k full;xautoclaim k g d 0 0;xgroup destroy k g", ";") {
			s.do(command)
		}
		s.checkReplica()
	})
}
