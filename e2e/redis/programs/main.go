// Command programs uses go-redis and asynq against $REDIS_URL;
// ../programs_test.go describes its arguments and environment.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"
)

func main() {
	address := must(redis.ParseURL(os.Getenv("REDIS_URL"))).Addr
	switch os.Args[1] {
	case "client":
		useClient(address, 2)
		useClient(address, 3)
		fmt.Println("passed")
	case "cluster":
		useCluster(address)
	case "enqueue":
		enqueue(asynq.NewClient(asynq.RedisClientOpt{Addr: address}))
	case "work":
		log.Fatal(work(address))
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect(want string, got any) {
	if fmt.Sprint(got) != want {
		panic(fmt.Sprintf("got %v, want %s", got, want))
	}
}

func useClient(address string, protocol int) {
	ctx := context.Background()
	c := redis.NewClient(&redis.Options{Addr: address, Protocol: protocol, DB: protocol, ClientName: "go", ReadTimeout: time.Minute})
	expect("<nil>", c.Watch(ctx, func(tx *redis.Tx) error {
		_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.HSet(ctx, "h", "f", 1).Err() })
		return err
	}, "h"))
	expect("map[f:1]", must(c.HGetAll(ctx, "h").Result()))
	expect("2", must(redis.NewScript("return redis.call('hincrby', KEYS[1], 'f', 1)").Run(ctx, c, []string{"h"}).Result()))
	expect("go", must(c.ClientInfo(ctx).Result()).Name)
	expect("true", must(c.Command(ctx).Result())["get"].ReadOnly)
	must(c.FunctionLoadReplace(ctx, "#!lua name=golib\nredis.register_function('one', function() return 1 end)").Result())
	expect("one", must(c.FunctionList(ctx, redis.FunctionListQuery{LibraryNamePattern: "golib"}).First()).Functions[0].Name)

	must(c.XGroupCreateMkStream(ctx, "s", "g", "$").Result())
	go c.XAdd(ctx, &redis.XAddArgs{Stream: "s", Values: []string{"f", "v"}})
	read := must(c.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "g", Consumer: "c", Streams: []string{"s", ">"}}).Result())
	expect("map[f:v]", read[0].Messages[0].Values)

	subscriber := c.Subscribe(ctx, "news")
	must(subscriber.Receive(ctx))
	must(c.Publish(ctx, "news", "hello").Result())
	expect("hello", must(subscriber.ReceiveMessage(ctx)).Payload)
}

func enqueue(client *asynq.Client) {
	for n, jobs := 0, must(strconv.Atoi(os.Getenv("JOBS"))); n < jobs; {
		if _, err := client.Enqueue(asynq.NewTask("job", fmt.Appendln(nil, n))); err != nil {
			log.Print(err)
			time.Sleep(50 * time.Millisecond)
		} else {
			n++
		}
	}
}

func work(address string) error {
	done := must(os.OpenFile(filepath.Join(os.Getenv("FOLDER"), "done"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600))
	var started atomic.Int64
	return asynq.NewServer(asynq.RedisClientOpt{Addr: address, ReadTimeout: time.Minute}, asynq.Config{
		Concurrency: 8, TaskCheckInterval: 50 * time.Millisecond, DelayedTaskCheckInterval: 100 * time.Millisecond,
		RetryDelayFunc: func(int, error, *asynq.Task) time.Duration { return 0 },
	}).Run(asynq.HandlerFunc(func(_ context.Context, task *asynq.Task) error {
		if started.Add(1) == 1 && os.Getenv("STUCK") != "" {
			select {}
		}
		_, err := done.Write(task.Payload())
		return err
	}))
}
