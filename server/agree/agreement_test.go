package agree

import (
	"errors"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/member"
)

func TestMemberRefusesDurabilityNoneByAReload(t *testing.T) {
	before := config.Defaults().Redis
	after := before
	after.Overrides = "2:durability=always"
	if err := needsRestart(before, after); err != nil {
		t.Error(err)
	}
	after.Overrides = "2:durability=none"
	for _, err := range []error{needsRestart(before, after), needsRestart(after, before)} {
		if err == nil || !strings.Contains(err.Error(), "needs a restart") {
			t.Errorf("got %v", err)
		}
	}
}

// board is node a's view of a cluster of two.
type board struct {
	store kv.Store
	nodes Nodes
}

func (*board) Name() string                               { return "a" }
func (b *board) Shared() (config.Shared, error)           { return member.StoredShared(b.store) }
func (b *board) PublishSettings(values map[string]string) { b.nodes["a"] = values }
func (b *board) PublishedSettings() (Nodes, bool)         { return maps.Clone(b.nodes), len(b.nodes) == 2 }
func (*board) OtherShardsSettings() Nodes                 { return nil }

func TestANodeObeysASettingOnceAllHaveIt(t *testing.T) {
	own := load(t, "--etcd.history=2h")
	b := &board{memkv.New(memkv.Options{}), Nodes{}}
	gate, err := auth.Open("", auth.Options{})
	if err := errors.Join(err, member.WriteShared(b.store, config.Defaults().Shared())); err != nil {
		t.Fatal(err)
	}
	var history, abstains string
	var failure error
	problems := map[string]string{}
	a := New(own, Options{
		Board: b, Keys: b.store, Decides: func() bool { return true }, Sharded: func() bool { return false }, Gate: gate, Memory: 1 << 30,
		SetProblem: func(kind, text string) { problems[kind] = text }, Log: slog.New(slog.DiscardHandler),
		Abstain: func(reason string) func() {
			abstains = reason
			return func() { abstains = "" }
		},
	})
	a.Begin(func(c config.Config) error {
		history = c.Shared()["etcd.history"]
		return failure
	})
	for i, other := range []map[string]string{nil, config.Defaults().Compared(), own.Compared()} {
		if other != nil {
			b.nodes["b"] = other
		}
		err := errors.Join(a.propose(own), a.Obey())
		a.tell()
		if all := i == 2; err != nil || (history == "2h") != all || (problems[member.ProblemSettings] == "") != all {
			t.Errorf("step %d: the history is %s, with the problems %v: %v", i, history, problems, err)
		}
	}
	for _, failure = range []error{errors.New("too little memory"), nil} {
		if err := a.Reload(own); !errors.Is(err, failure) || (abstains != "") != (failure != nil) || problems["keyspaces"] != abstains {
			t.Errorf("after %v the node abstains for %q, with the problems %v: %v", failure, abstains, problems, err)
		}
	}
}
