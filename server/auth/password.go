package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/crypto/bcrypt"
	"golang.org/x/time/rate"
)

// Bounds of what passwords may cost. A bcrypt comparison takes some 50 ms of a
// core; what it found is remembered, so that one is made for a pair of name and
// password and not for a request.
const (
	verdictsMax  = 1024 // pairs remembered, right and wrong apart
	comparingMax = 1    // comparisons at a time
	waitingMax   = 16   // callers that wait for one
	triesMax     = 10   // comparisons of one address at once
	triesEvery   = time.Second
	addressesMax = 4096
)

// verdict is what a password turned out to be.
type verdict int

const (
	wrong verdict = iota
	right
	busy // it was not looked at
)

// passwords compares passwords with bcrypt hashes at a bounded cost.
type passwords struct {
	now  func() time.Time
	salt [32]byte
	slot chan struct{}
	wait chan struct{}

	mu       sync.Mutex
	verdicts [2]map[[sha256.Size]byte]struct{} // by wrong and right
	running  map[[sha256.Size]byte]*comparison
	tries    map[netip.Prefix]*rate.Limiter
	forgot   time.Time // when addresses were looked through
}

// comparison is one that runs. Who asks the same meanwhile waits for what it finds:
// a sender begins with many connections at once, all with the same password.
type comparison struct {
	done  chan struct{} // closed when found is there
	found verdict
}

func newPasswords(now func() time.Time) *passwords {
	p := &passwords{now: now, slot: make(chan struct{}, comparingMax), wait: make(chan struct{}, waitingMax), running: map[[sha256.Size]byte]*comparison{}, tries: map[netip.Prefix]*rate.Limiter{}}
	rand.Read(p.salt[:]) // never fails
	p.verdicts[wrong], p.verdicts[right] = map[[sha256.Size]byte]struct{}{}, map[[sha256.Size]byte]struct{}{}
	return p
}

// pick returns which of n users lends its hash to a name that nobody has, always the same
// one. A comparison with it takes as long as one for a user there is, whatever the cost of
// the file's hashes, so that the time of an answer does not tell which users there are.
func (p *passwords) pick(name string, n int) int {
	key := p.key(name, "", "")
	return int(binary.BigEndian.Uint64(key[:]) % uint64(n))
}

// check compares password with a bcrypt hash, which is the user's own where there is one.
func (p *passwords) check(user, password, hash string, known bool, from netip.Addr) verdict {
	key := p.key(user, password, hash)
	p.mu.Lock()
	for v := wrong; v <= right; v++ {
		if _, seen := p.verdicts[v][key]; seen {
			p.mu.Unlock()
			return v
		}
	}
	if c := p.running[key]; c != nil {
		p.mu.Unlock()
		<-c.done
		return c.found
	}
	if !p.takeLocked(from) {
		p.mu.Unlock()
		return busy
	}
	select {
	case p.wait <- struct{}{}:
	default:
		p.mu.Unlock()
		return busy
	}
	c := &comparison{done: make(chan struct{})}
	p.running[key] = c
	p.mu.Unlock()
	p.slot <- struct{}{}
	err := bcrypt.CompareHashAndPassword([]byte(hash), []byte(password))
	<-p.slot
	<-p.wait
	if err == nil && known {
		c.found = right
	}
	p.remember(c.found, key)
	close(c.done)
	return c.found
}

// try runs a cheap check of a secret if the address has a comparison left. Only a failure uses
// the comparison up.
func (p *passwords) try(from netip.Addr, check func() bool) verdict {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	tries := p.triesLocked(from, now)
	if tries.TokensAt(now) < 1 {
		return busy
	}
	if check() {
		return right
	}
	tries.AllowN(now, 1)
	return wrong
}

func (p *passwords) remember(v verdict, key [sha256.Size]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.running, key)
	if len(p.verdicts[v]) >= verdictsMax {
		for k := range p.verdicts[v] { // any
			delete(p.verdicts[v], k)
			break
		}
	}
	p.verdicts[v][key] = struct{}{}
}

// key names a pair of user and password. It has the hash in it: a changed
// password is another pair.
func (p *passwords) key(user, password, hash string) [sha256.Size]byte {
	text := make([]byte, 0, len(p.salt)+len(user)+len(password)+len(hash)+24)
	text = append(text, p.salt[:]...)
	for _, s := range []string{user, hash, password} {
		text = append(binary.BigEndian.AppendUint64(text, uint64(len(s))), s...)
	}
	return sha256.Sum256(text)
}

// takeLocked takes one comparison from what an address may have.
func (p *passwords) takeLocked(from netip.Addr) bool {
	now := p.now()
	return p.triesLocked(from, now).AllowN(now, 1)
}

// triesLocked returns the token bucket of an address; IPv6 networks of 64 bits count as one address.
func (p *passwords) triesLocked(from netip.Addr, now time.Time) *rate.Limiter {
	at := network(from)
	if p.tries[at] == nil && len(p.tries) >= addressesMax {
		p.forgetLocked(now)
		if len(p.tries) >= addressesMax {
			at = netip.Prefix{} // all further ones share a bucket
		}
	}
	if p.tries[at] == nil {
		p.tries[at] = rate.NewLimiter(rate.Every(triesEvery), triesMax)
	}
	return p.tries[at]
}

// forgetLocked drops the addresses whose buckets are full again, if that was not
// done just now.
func (p *passwords) forgetLocked(now time.Time) {
	if now.Sub(p.forgot) < triesEvery {
		return
	}
	p.forgot = now
	maps.DeleteFunc(p.tries, func(_ netip.Prefix, tries *rate.Limiter) bool { return tries.TokensAt(now) >= triesMax })
}

func network(a netip.Addr) netip.Prefix {
	a = a.Unmap()
	bits := a.BitLen()
	if a.Is6() {
		bits = 64
	}
	prefix, err := a.WithZone("").Prefix(bits)
	if err != nil {
		return netip.Prefix{} // no address: one bucket for all of them
	}
	return prefix
}
