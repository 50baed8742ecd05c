package keys

import (
	"context"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/keys/api/topics"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/pubsub"
	"github.com/varve-db/varve/query/watch"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/keyspaces"
	"github.com/varve-db/varve/server/part"
)

// batchesShare is the part of the requests' memory that readers may hold in whole batches.
const batchesShare = 4

// topicsPart serves topics over HTTP.
func (v *values) topicsPart(spaces *keyspaces.Service) part.Part {
	engines := topicEngines{spaces, v.cluster.member().InFirstShard()}
	memory := v.node.Memory.Use("topics")
	broker := pubsub.New(engines.start, pubsub.Options{
		Memory: memory, BatchesBytesMax: v.node.Memory.Limit() / batchesShare,
		Restored: v.store.Positions.Time(),
	})
	h := topics.New(broker, v.streams, topics.Options{
		MessageBytesMax: int(v.node.Config.Topics.MessageBytesMax), Memory: memory,
		Relay: v.cluster.relayToLeader(),
		Watch: watch.New(watch.Options{Every: front.ReadersLook}).Conn, Log: v.node.Log, Registerer: v.node.Registry,
	})
	admit := func(ctx *fasthttp.RequestCtx) bool {
		return v.withinRate(ctx, persist.Name(spaces.TopicsDatabase()))
	}
	lags := pubsub.NewLags(engines.served)
	v.node.Registry.MustRegister(lags)
	return part.Part{Name: "topics", Routes: h.Routes(admit), Jobs: []part.Job{{Name: "lags of topics", Run: lags.Run}}, Drain: h.Stop}
}

// topicEngines finds the engine of the topics, which only the first shard has.
type topicEngines struct {
	spaces *keyspaces.Service
	first  bool
}

// served starts nothing, and reports false unless this node serves the topics.
func (e topicEngines) served() (pubsub.Engine, bool) {
	term := e.spaces.Current()
	if term == nil || !e.first {
		return pubsub.Engine{}, false
	}
	return pubsub.Engine{Server: term.Server, Set: term.Set, Database: term.TopicsDatabase, Began: term.Began}, true
}

func (e topicEngines) start(ctx context.Context) (pubsub.Engine, error) {
	term, err := e.spaces.Term(ctx)
	if err != nil {
		return pubsub.Engine{}, err
	}
	return pubsub.Engine{Server: term.Server, Set: term.Set, Database: term.TopicsDatabase, Began: term.Began}, nil
}
