package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// useCluster writes until $FOLDER/stop exists, and then reads all of it. It prints its longest pause.
func useCluster(address string) {
	ctx := context.Background()
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{address}, ReadTimeout: time.Minute})
	count, pause := 0, time.Duration(0)
	for ; count == 0 || !exists("stop"); count++ {
		began := time.Now()
		must(c.Set(ctx, fmt.Sprint("go:", count), count, time.Hour).Result())
		tag := fmt.Sprintf("{go%d}", count%10)
		must(c.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.RPush(ctx, tag+"list", count)
			return p.Incr(ctx, tag+"count").Err()
		}))
		if pause = max(pause, time.Since(began)); count == 0 {
			fmt.Println("writing")
		}
		time.Sleep(2 * time.Millisecond)
	}
	expect("<nil>", c.ForEachMaster(ctx, func(ctx context.Context, master *redis.Client) error { return master.Ping(ctx).Err() }))
	for i, reply := range must(c.Pipelined(ctx, func(p redis.Pipeliner) error {
		for i := range count {
			p.Get(ctx, fmt.Sprint("go:", i))
		}
		return nil
	})) {
		expect(fmt.Sprint(i), reply.(*redis.StringCmd).Val())
	}
	for i := range min(count, 10) {
		tag, want := fmt.Sprintf("{go%d}", i), fmt.Sprint((count-i+9)/10)
		expect(want, must(c.LLen(ctx, tag+"list").Result()))
		expect(want, must(redis.NewScript("return redis.call('GET', KEYS[1])").Run(ctx, c, []string{tag + "count"}).Result()))
	}
	useAllShards(ctx, address, count)
	fmt.Printf("%d writes, pause %d ms\npassed\n", 2*count, pause.Milliseconds())
}

func exists(name string) bool {
	_, err := os.Stat(filepath.Join(os.Getenv("FOLDER"), name))
	return err == nil
}

func useAllShards(ctx context.Context, address string, count int) {
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{address}, ReadOnly: true})
	expect("0", must(c.Get(ctx, "go:0").Result()))
	var found atomic.Int64
	expect("<nil>", c.ForEachMaster(ctx, func(ctx context.Context, master *redis.Client) error {
		keys := master.Scan(ctx, 0, "go:*", 1000).Iterator()
		for keys.Next(ctx) {
			found.Add(1)
		}
		return keys.Err()
	}))
	expect(fmt.Sprint(count), found.Load())
	shards := must(c.ClusterShards(ctx).Result())
	expect(fmt.Sprint(len(shards)), len(must(c.ClusterSlots(ctx).Result())))
	expect("1", must(c.Command(ctx).Result())["get"].FirstKeyPos)
	for _, channel := range []string{"go{a}", "go{b}"} {
		for _, subscription := range []*redis.PubSub{c.Subscribe(ctx, channel), c.SSubscribe(ctx, channel)} {
			if confirmed := must(subscription.Receive(ctx)).(*redis.Subscription); confirmed.Kind == "ssubscribe" {
				must(c.SPublish(ctx, channel, "x").Result())
				expect("x", must(subscription.ReceiveMessage(ctx)).Payload)
			} else {
				expect("<nil>", c.ForEachMaster(ctx, func(ctx context.Context, m *redis.Client) error { return m.Publish(ctx, channel, "y").Err() }))
				for range shards {
					expect("y", must(subscription.ReceiveMessage(ctx)).Payload)
				}
			}
			expect("<nil>", subscription.Close())
		}
	}
}
