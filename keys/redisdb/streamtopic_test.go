package redisdb

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/redisdb/memorytest"
)

func (s *session) configure(name string, settings TopicSettings) {
	s.t.Helper()
	_, err := s.Topic(name, s.Stamp).Configure(settings)
	must(s.t, err)
}

// pass moves the clock and ticks. It reports whether blocked readers of the topic t were woken.
func (s *session) pass(millis int64) (woken bool) {
	s.SetHooks(Hooks{Ready: func(key []byte) { woken = woken || string(key) == "t" }})
	for s.Stamp.Now += millis; s.Tick(s.Stamp); {
	}
	return woken
}

func acceptAll(int) bool { return true }

// receive returns "id*deliveries" for each message.
func (s *session) receive(who Consumer) string {
	s.t.Helper()
	page, err := s.Topic("t", s.Stamp).Receive(who, acceptAll)
	must(s.t, err)
	var got []string
	for _, m := range page.Messages {
		got = append(got, fmt.Sprintf("%s*%d", m.ID, m.Deliveries))
	}
	return strings.Join(got, " ")
}

func (s *session) expectReceived(who Consumer, want string) {
	s.t.Helper()
	if got := s.receive(who); got != want {
		s.t.Fatalf("%s got %q, want %q", who.Name, got, want)
	}
}

func TestRedisConsumersGetRedeliveriesAndDeadLetters(t *testing.T) {
	s := newSession(t, Options{})
	s.configure("t", TopicSettings{AckTimeout: 100, MaxDeliveries: 2, DeadLetter: "dead"})
	s.script(`xgroup create t g 0
		xadd t 1-0 f a
		xadd t 2-0 f b
		xreadgroup group g one streams t > -> *1 *2 t *2 *2 1-0 *2 f a *2 2-0 *2 f b
		xack t g 2-0 -> :1
		xadd t 3-0 f c`)
	if early, due, again := s.pass(99), s.pass(1), s.pass(1); early || !due || again {
		t.Errorf("readers are woken before the timeout: %v, at it: %v, after it: %v", early, due, again)
	}
	s.script(`xreadgroup group g two streams t > -> *1 *2 t *2 *2 1-0 *2 f a *2 3-0 *2 f c
		xpending t g - + 9 -> *2 *4 1-0 two :0 :2 *4 3-0 two :0 :1
		xack t g 3-0`)
	s.pass(100)
	s.script(`xpending t g -> *4 :0...
		xlen t -> :3
		xrange dead - + -> *1 *2 1000201-0 *10 f a dead_topic t dead_group g dead_id 1-0 dead_deliveries 2`)
	s.checkReplica()
}

func TestEveryWayToDeliverAgainEndsInADeadLetter(t *testing.T) {
	for again, reply := range map[string]string{
		"xreadgroup group g one streams t 0": "*1 *2 t *0",
		"xclaim t g two 0 1-0":               "*0",
		"xautoclaim t g two 0 0":             "*3 0-0 *0 *1 1-0",
	} {
		s := newSession(t, Options{})
		s.configure("t", TopicSettings{AckTimeout: 100, MaxDeliveries: 2, DeadLetter: "dead"})
		s.script("xgroup create t g 0\nxadd t 1-0 f a\nxreadgroup group g one streams t >\n" + again +
			"\nxlen dead -> :0\n" + again + " -> " + reply + "\nxlen dead -> :1\nxpending t g -> *4 :0...")
		s.checkReplica()
	}
}

func TestAMessageWaitsWhileItsDeadLetterKeyIsTaken(t *testing.T) {
	s := newSession(t, Options{})
	s.configure("t", TopicSettings{AckTimeout: 100, MaxDeliveries: 1, DeadLetter: "dead"})
	s.script("set dead text\nxgroup create t g 0\nxadd t 1-0 f a\nxreadgroup group g one streams t >")
	s.pass(100)
	s.script("xreadgroup group g one streams t > -> *-1\nxpending t g -> *4 :1...\nget dead -> text\ndel dead")
	s.pass(100)
	s.script("xlen dead -> :1\nxpending t g -> *4 :0...")
	s.checkReplica()
}

func TestATopicRenamedToItsDeadLetterKeyKeepsItsMessages(t *testing.T) {
	s := newSession(t, Options{})
	s.configure("t", TopicSettings{AckTimeout: 100, MaxDeliveries: 1, DeadLetter: "dead"})
	s.script("xgroup create t g 0\nxadd t 1-0 f a\nxreadgroup group g one streams t >\nrename t dead\npexpire dead 50")
	s.Stamp.Now += 100
	s.setStamp(s.Stamp)
	if s.tendTopics(); s.timers.topics.list[0].collection.len() != 1 { // the key is due, and must not be freed meanwhile
		t.Error("the topic has changed")
	}
	s.checkReplica()
}

func TestWindowsNacksAndReleases(t *testing.T) {
	s := newSession(t, Options{})
	s.configure("t", TopicSettings{AckTimeout: 1000, MaxPending: 3})
	s.script("xgroup create t g 0\nxadd t 1-0 f v\nxadd t 2-0 f v\nxadd t 3-0 f v\nxadd t 4-0 f v")
	one, two := Consumer{"g", "one", 2}, Consumer{"g", "two", 0}
	s.expectReceived(one, "1-0*1 2-0*1")
	s.expectReceived(two, "3-0*1")
	woken := false
	s.SetHooks(Hooks{Ready: func([]byte) { woken = true }})
	s.script("xreadgroup group g redis streams t > -> *-1")
	if s.script("xack t g 3-0"); !woken {
		t.Error("an ack that makes room wakes nobody")
	}
	must(t, s.Topic("t", s.Stamp).Release(one))
	s.expectReceived(one, "1-0*2 2-0*2")
	if n, err := s.Topic("t", s.Stamp).Nack("g", []MessageID{{2, 0}, {9, 0}}, 5000); n != 1 || err != nil {
		t.Fatal(n, err)
	}
	s.script("xack t g 1-0")
	must(t, s.Topic("t", s.Stamp).Release(one))
	s.pass(4999)
	s.expectReceived(Consumer{"g", "one", 1}, "4-0*1")
	s.pass(1)
	s.expectReceived(two, "2-0*3")
	s.checkReplica()
}

func TestMessagesThatTimedOutLeaveTheWindow(t *testing.T) {
	s := newSession(t, Options{})
	s.configure("t", TopicSettings{AckTimeout: 1000})
	s.script("xgroup create t g 0\nxadd t 1-0 f v\nxadd t 2-0 f v\nxadd t 3-0 f v\nxadd t 4-0 f v")
	only := Consumer{"g", "only", 2}
	s.expectReceived(only, "1-0*1 2-0*1")
	_, err := s.Topic("t", s.Stamp).Nack("g", []MessageID{{1, 0}}, 500)
	must(t, err)
	s.expectReceived(only, "3-0*1")
	s.pass(999)
	s.expectReceived(only, "")
	s.pass(1)
	s.expectReceived(only, "1-0*2 2-0*2")
	s.script("xack t g 1-0")
	s.expectReceived(only, "3-0*2")
}

func TestAPlainStreamRedeliversOnlyOutsideRedis(t *testing.T) {
	s := newSession(t, Options{})
	s.script("xadd t 1-0 f v\nxgroup create t g 0\nxreadgroup group g one streams t >")
	s.pass(DefaultTopicSettings().AckTimeout)
	if s.script("xreadgroup group g one streams t > -> *-1"); s.TakeTopicUse() {
		t.Error("a plain stream counts as a topic")
	}
	s.expectReceived(Consumer{Group: "g", Name: "two"}, "1-0*2")
}

func TestRetention(t *testing.T) {
	s := newSession(t, Options{})
	s.configure("t", TopicSettings{AckTimeout: 10, MaxLength: 2500, MaxAge: 1000})
	s.repeat(3000, "xadd t * f #")
	s.script("xlen t -> :2500\nxgroup create t g 0\nxreadgroup group g one count 5 streams t >")
	for after, missed := range map[MessageID]bool{{}: true, {1e6, 498}: true, {1e6, 499}: false, {1e6, 700}: false} {
		if page, err := s.Topic("t", s.Stamp).Read(after, acceptAll); err != nil || page.Missed != missed {
			t.Errorf("after %s: missed is %v; %v", after, page.Missed, err)
		}
	}
	s.pass(1000)
	s.script("xlen t -> :2500\nxadd t * f young")
	s.pass(1)
	s.pass(1)
	s.script("xlen t -> :1\nxpending t g -> *4 :0...")

	s.configure("t", TopicSettings{AckTimeout: 1000, DropAcked: true})
	s.script("xadd t * f second\nxgroup create t h 0\nxreadgroup group g one noack streams t >\nxreadgroup group h one streams t >")
	s.pass(1)
	s.script("xlen t -> :2\nxack t h 1001000-0 -> :1")
	s.pass(1)
	s.script("xlen t -> :1\nxinfo consumers t g -> *1...")
	s.pass(consumerIdleMillisMax + 1)
	s.script("xinfo consumers t g -> *0\nxinfo consumers t h -> *1...")
	s.checkReplica()
}

func TestSettingsFollowTheKey(t *testing.T) {
	s := newSession(t, Options{})
	s.Other = s.DB
	s.configure("a", TopicSettings{1, 2, 3, 4, 5, true, "d"})
	const golden = "0100000000000000020000000000000003000000000000000400000000000000050000000000000001" + "64"
	dump := s.dump("a")
	if !strings.Contains(hex.EncodeToString([]byte(dump)), "01742a"+golden) {
		t.Errorf("%x", dump)
	}
	s.exec(memorytest.Args("restore", "restored", "0", dump))
	s.script("copy a copied\nrename a renamed\nxadd a * f v")
	for _, name := range []string{"restored", "copied", "renamed"} {
		s.script(fmt.Sprintf("xadd %s * f v\nxadd %[1]s * f v\nxlen %[1]s -> :1", name))
	}
	s.pass(3)
	s.script("xlen a -> :1\nxlen restored -> :0\nxlen copied -> :0\nxlen renamed -> :0\ndel copied\nunlink renamed")
	if s.pass(1); len(s.timers.topics.list) != 1 {
		t.Errorf("%d topics are tended", len(s.timers.topics.list))
	}
	s.script("flushdb")
	s.pass(1)
	s.checkReplica()
}

func TestAFullDatabaseServesItsConsumers(t *testing.T) {
	s := newSession(t, Options{})
	s.script("xadd t 1-0 f v\nxgroup create t g 0")
	s.SetLimit(1, NoEviction)
	topic := s.Topic("t", s.Stamp)
	if err := topic.Publish([]Message{{Fields: memorytest.Args("f", "v")}}); err != ErrNoMemory {
		t.Error(err)
	}
	_, err := topic.CreateGroup("g", MessageID{})
	must(t, err)
	s.configure("t", TopicSettings{AckTimeout: 1, DropAcked: true})
	s.expectReceived(Consumer{Group: "g", Name: "one"}, "1-0*1")
}

// Random commands and calls on topics that are each other's dead-letter topics, with restarts.
func TestEffectsReproduceTopics(t *testing.T) {
	seed := seeds.Of(t)
	random, generator, d := rand.New(rand.NewPCG(seed, 1)), memorytest.NewGenerator(seed, false), newDisk(t)
	replica, now, dead := newSession(t, Options{HashSeed: 7}), int64(1000), 0
	name := func() string { return fmt.Sprint("stream", random.IntN(3)) }
	for range 30 {
		s := d.open(Options{})
		s.Other = s.DB
		s.SetHooks(Hooks{Notify: func(_ byte, event string, _ []byte) { dead += countTrue(event == "xadd" && len(s.Args) == 0) }})
		generator.Refocus()
		for range 400 {
			now += random.Int64N(3)
			s.Stamp.Now = now
			topic, who := s.Topic(name(), s.Stamp), Consumer{"g", fmt.Sprint(random.IntN(2)), random.IntN(4)}
			switch s.Args = [][]byte{nil}; random.IntN(10) {
			case 0:
				_, _ = topic.Configure(TopicSettings{20, 200, 1 + random.Int64N(9), 2, random.Int64N(9), random.IntN(2) == 0, name()})
				_, _ = topic.CreateGroup("g", MessageID{})
			case 1:
				_ = topic.Publish([]Message{{Fields: memorytest.Args("f", "v")}})
			case 2:
				if page, _ := topic.Receive(who, acceptAll); len(page.Messages) > 0 {
					_, _ = topic.Nack("g", []MessageID{page.Messages[0].ID}, random.Int64N(20))
				}
			case 3:
				_ = topic.Release(who)
			case 4:
				s.Args = nil
				s.Tick(s.Stamp)
			case 5:
				s.do(fmt.Sprintf("xreadgroup group g 0 count 2 streams %s %s > %c", name(), name(), ">0"[random.IntN(2)]))
			default:
				s.execChecked(generator.Next())
			}
			effects := s.TakeEffects()
			must(t, replica.Apply(effects))
			must(t, d.fold.Add(effects))
		}
		d.checkpoint(nil)
		if restarted := d.open(Options{}); s.digest() != replica.digest() || s.digest() != restarted.digest() {
			t.Fatal("a copy differs")
		}
		s.drain()
	}
	if dead == 0 {
		t.Error("the run must make dead letters")
	}
}

func TestRetentionKeepsItsPaceAmongManyTopics(t *testing.T) {
	s := newSession(t, Options{})
	s.configure("t", TopicSettings{AckTimeout: 100, MaxAge: 10})
	for i := range 2 * tendMax {
		s.configure(fmt.Sprint("idle", i), DefaultTopicSettings())
	}
	s.publishEmpty(3 * tendMax)
	s.pass(100)
	s.script("xlen t -> :0")
}

func (s *session) publishEmpty(n int) {
	messages := make([]Message, n)
	for i := range messages {
		messages[i].Fields = [][]byte{[]byte("data"), nil}
	}
	must(s.t, s.Topic("t", s.Stamp).Publish(messages))
}

func TestATickMovesTheDeadLettersOfFewGroups(t *testing.T) {
	const groups, messages = 24, 500
	s := newSession(t, Options{})
	s.configure("t", TopicSettings{AckTimeout: 100, MaxDeliveries: 1, DeadLetter: "dead"})
	s.publishEmpty(messages)
	for i := range groups {
		s.script(fmt.Sprint("xgroup create t ", i, " 0"))
		s.receive(Consumer{Group: fmt.Sprint(i), Name: "c"})
	}
	s.Stamp.Now += 100
	before := s.EffectBytes()
	if more, logged := s.Tick(s.Stamp), s.EffectBytes()-before; !more || logged > tickBytesMax*5/4 {
		t.Errorf("one tick has logged %d bytes; more is due: %t", logged, more)
	}
	s.pass(0)
	s.script(fmt.Sprint("xlen dead -> :", groups*messages))
}

func TestReadersAndGroupsLearnOfRemovedMessages(t *testing.T) {
	for _, removal := range []string{"xtrim t maxlen 1", "xtrim t minid 4", "xadd t maxlen 2 5 f v", "xadd t 5 f v\nxadd t 6 f v\nxadd t 7 f v"} {
		s := newSession(t, Options{})
		s.configure("t", TopicSettings{AckTimeout: 10, MaxLength: 4})
		s.script(`xadd t 1 f v
			xadd t 2 f v
			xadd t 3 f v
			xadd t 4 f v
			xgroup create t g 0
			xreadgroup group g one count 2 streams t >`)
		s.script(removal + "\nxack t g 1 -> :1")
		s.pass(10)
		for after, missed := range map[MessageID]bool{{2, 0}: true, {3, 0}: false} {
			if page, err := s.Topic("t", s.Stamp).Read(after, acceptAll); err != nil || page.Missed != missed {
				t.Errorf("%s: after %s missed is %v; %v", removal, after, page.Missed, err)
			}
		}
		if lags, _ := s.AppendLags(nil, FirstLags, 10, s.Stamp.Now); lags[0].Missed != 2 {
			t.Errorf("%s: %+v, want a pending and an unread message as missed", removal, lags)
		}
	}
}

func TestAReaderOfAPlainStreamLearnsOfTrims(t *testing.T) {
	s := newSession(t, Options{})
	expect := func(key string, want map[uint64]bool) {
		t.Helper()
		for after, missed := range want {
			if page, err := s.Topic(key, s.Stamp).Read(MessageID{after, 0}, acceptAll); err != nil || page.Missed != missed {
				t.Errorf("%s after %d: missed is %v; %v", key, after, page.Missed, err)
			}
		}
	}
	s.script("xadd t 1 f v\nxadd t 2 f v\nxadd t 3 f v\nxadd t 4 f v\nxadd t 5 f v")
	expect("t", map[uint64]bool{0: false, 1: false})
	s.script("xtrim t maxlen 3\nxdel t 4")
	expect("t", map[uint64]bool{1: true, 2: false, 3: false})
	s.script("copy t loaded") // A copy has only what is stored.
	expect("loaded", map[uint64]bool{1: true, 2: true, 3: false})
	s.script("xtrim t maxlen 0\nxadd t 9 f v")
	expect("t", map[uint64]bool{3: true, 5: false})
}

func TestAGroupOfAPlainStreamCountsTrimmedMessages(t *testing.T) {
	s := newSession(t, Options{})
	s.script("xadd t 1 f v\nxadd t 2 f v\nxadd t 3 f v\nxadd t 4 f v\nxgroup create t g 1\nxtrim t maxlen 1")
	if g, err := s.Topic("t", s.Stamp).DescribeGroup("g", 0); err != nil || g.Missed != 2 {
		t.Errorf("%+v, want 2 missed messages; %v", g, err)
	}
}

func TestARevivedDeadLetterKeepsTheOrderOfItsFields(t *testing.T) {
	s := newSession(t, Options{})
	s.configure("t", TopicSettings{AckTimeout: 100, MaxDeliveries: 1, DeadLetter: "dead"})
	s.script(`xgroup create t g 0
		xadd t 1-0 z 1 dead_topic other a 2 z 3
		xreadgroup group g one streams t >`)
	s.pass(101)
	page, err := s.Topic("dead", s.Stamp).Read(MessageID{}, acceptAll)
	must(t, err)
	letter := page.Messages[0].ID

	s.script(`rename t kept
		set t text`)
	if _, _, err := s.Topic("dead", s.Stamp).Revive(letter); err != ErrWrongType {
		t.Errorf("a topic that has become a string: %v", err)
	}
	s.script(`xlen dead -> :1
		rename kept t`)

	topic, id, err := s.Topic("dead", s.Stamp).Revive(letter)
	must(t, err)
	s.script(fmt.Sprintf(`xrange %s %s + -> *1 *2 %[2]s *8 z 1 dead_topic other a 2 z 3
		xlen dead -> :0`, topic, id))
	s.checkReplica()
}
