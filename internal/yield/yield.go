package yield

import (
	"context"
	"sync"
)

type key struct{}

// With returns a context whose work may call release early. The caller calls done at the end. Release runs once.
func With(ctx context.Context, release func()) (_ context.Context, done func()) {
	done = sync.OnceFunc(release)
	return context.WithValue(ctx, key{}, func() {
		done()
		Slots(ctx)
	}), done
}

// Slots releases all slots of ctx.
func Slots(ctx context.Context) {
	if release, ok := ctx.Value(key{}).(func()); ok {
		release()
	}
}
