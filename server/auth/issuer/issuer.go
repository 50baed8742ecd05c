package issuer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
)

const (
	// refreshEvery is the age at which Refresh replaces the keys.
	refreshEvery = 5 * time.Minute
	// askEvery is how often tokens can cause a fetch.
	askEvery = 10 * time.Second
	// A request waits askTimeout for keys. Refresh has more time, so a slow issuer still works.
	askTimeout     = 5 * time.Second
	refreshTimeout = 30 * time.Second
	// renewalTime is how long senders have to renew their tokens after an outage.
	renewalTime = 5 * time.Minute
)

// Issuer has the keys of one identity provider.
type Issuer struct {
	source Source
	log    *slog.Logger
	now    func() time.Time
	known  atomic.Pointer[knowledge]

	turn  chan struct{} // It is full during a fetch, and guards asked.
	asked time.Time     // when a token last caused a fetch
}

// knowledge is the result of all fetches so far. It is immutable.
type knowledge struct {
	keys    []key
	fetched time.Time // when the fetch of keys began
	failed  time.Time // when a fetch last failed
	err     error     // of the last fetch
	fetches uint64
}

// Open reads the files of a source. It fetches nothing, so a server starts while its issuer is down.
func Open(source Source, log *slog.Logger, now func() time.Time) (_ *Issuer, err error) {
	known := &knowledge{}
	if source.KeysFile != "" {
		known.keys, err = source.readKeys()
	} else {
		_, err = source.client()
	}
	if err != nil {
		return nil, err
	}
	i := &Issuer{source: source, log: log, now: now, turn: make(chan struct{}, 1)}
	i.known.Store(known)
	return i, nil
}

// remote reports whether the keys are fetched, and not read from a file.
func (i *Issuer) remote() bool { return i.source.KeysFile == "" }

// Inherit takes over the fetched keys of the same issuer in an earlier configuration. Call it before any other method.
func (i *Issuer) Inherit(before *Issuer) {
	if i.remote() && before.remote() && i.source.Name == before.source.Name {
		i.known.Store(before.known.Load())
	}
}

// Proof says that a token has been verified.
type Proof struct {
	issuer  *Issuer
	fetches uint64
	until   time.Time
}

// Holds reports whether the token needs no new verification: it has not expired, and no key can have been withdrawn.
func (p *Proof) Holds() bool {
	return p.issuer.known.Load().fetches == p.fetches && p.issuer.now().Before(p.until)
}

// Verify judges a token, and fetches keys if the verdict depends on them. Senders drop their samples after a
// refusal. So the error is ErrUnavailable wherever an outage or a rotation of keys may be the cause.
func (i *Issuer) Verify(ctx context.Context, t *Token, audiences []string) (Claims, *Proof, error) {
	claims, proof, err := i.VerifyOffline(t, audiences)
	// An issuer may put a new key under an old id, so a wrong signature is a reason to ask too.
	doubtful := errors.Is(err, errUnknownKey) || errors.Is(err, errSignature) || errors.Is(err, errExpired)
	if !doubtful || !i.remote() {
		return claims, proof, err
	}
	fresh, hangs := i.ask(ctx)
	known := i.known.Load()
	down := hangs || known.err != nil
	claims, proof, err = i.VerifyOffline(t, audiences)
	switch unknown := errors.Is(err, errUnknownKey); {
	case unknown && down:
		err = fmt.Errorf("%w: its keys cannot be fetched, and the server's log says why", ErrUnavailable)
	case unknown && !fresh && !t.issuedBefore(known.fetched):
		err = fmt.Errorf("%w: the token's key is unknown, and keys are fetched at most every %s", ErrUnavailable, askEvery)
	case errors.Is(err, errExpired) && (down || i.now().Sub(known.failed) < renewalTime):
		err = fmt.Errorf("%w or was down a moment ago, and %w", ErrUnavailable, err)
	}
	return claims, proof, err
}

// VerifyOffline judges a token by the keys that are known.
func (i *Issuer) VerifyOffline(t *Token, audiences []string) (Claims, *Proof, error) {
	now := i.now()
	expires, err := t.check(i.source.Name, audiences, now)
	if err != nil {
		return nil, nil, err
	}
	known := i.known.Load()
	if err := checkSignature(t, known.keys); err != nil {
		return nil, nil, err
	}
	until := expires.Add(leeway)
	if !now.Before(until) {
		return nil, nil, fmt.Errorf("%w at %s", errExpired, expires.UTC().Format(time.RFC3339))
	}
	return Claims(t.claims), &Proof{i, known.fetches, until}, nil
}

// ask fetches the keys for a token, unless another token has just done so. It reports whether
// it has fetched, or else whether it has waited in vain for another fetch.
func (i *Issuer) ask(ctx context.Context) (fresh, hangs bool) {
	select {
	case i.turn <- struct{}{}:
		defer func() { <-i.turn }()
	case <-time.After(askTimeout):
		return false, true
	}
	if i.now().Sub(i.asked).Abs() < askEvery {
		return false, false
	}
	i.asked = i.now()
	i.fetchLocked(ctx, askTimeout)
	return true, false
}

// Refresh fetches the keys if they are old, or if the last fetch has failed.
func (i *Issuer) Refresh(ctx context.Context) error {
	if !i.remote() {
		return nil
	}
	select {
	case i.turn <- struct{}{}:
		defer func() { <-i.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if known := i.known.Load(); known.err != nil || i.now().Sub(known.fetched).Abs() >= refreshEvery {
		i.fetchLocked(ctx, refreshTimeout)
	}
	return i.Err()
}

func (i *Issuer) fetchLocked(ctx context.Context, timeout time.Duration) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := i.now()
	keys, err := i.source.fetchKeys(limited)
	if ctx.Err() != nil { // The server stops, which says nothing of the issuer.
		return
	}
	next := *i.known.Load()
	switch {
	case err != nil && next.err == nil:
		i.log.Warn("keys of a JWT issuer cannot be fetched", "issuer", i.source.Name, "known_keys", len(next.keys), "err", err)
	case err == nil && next.err != nil:
		i.log.Info("keys of a JWT issuer are fetched again", "issuer", i.source.Name)
	}
	next.err = err
	if err != nil {
		next.failed = i.now()
	} else {
		next.keys = keys
		next.fetched = began
		next.fetches++
	}
	i.known.Store(&next)
}

// Err returns the error of the last fetch.
func (i *Issuer) Err() error { return i.known.Load().err }
