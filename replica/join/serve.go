package join

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
)

// plainListener hides that connections are encrypted: the HTTP server would look for
// the protocol that was agreed on among its own.
type plainListener struct{ net.Listener }

type plainConn struct{ net.Conn }

func (l plainListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return plainConn{conn}, nil
}

func (n *Node) newServer() *http.Server {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+pathHello, func(w http.ResponseWriter, r *http.Request) {
		h := n.hello()
		if id, err := strconv.ParseUint(r.FormValue("raft_id"), 10, 64); err == nil && id != 0 {
			h.Removed = n.lacks(id)
			h.Objection = n.objects(id)
		}
		h.Floor = n.o.Level
		if n.o.MachineNow != nil {
			h.Clock = n.o.MachineNow().UnixMicro()
		}
		reply(w, h)
	})
	mux.HandleFunc("POST "+pathAdmit, n.serveAdmit)
	mux.HandleFunc("POST "+pathRemove, n.serveRemove)
	mux.HandleFunc("POST "+pathCopy, n.serveCopy)
	mux.HandleFunc("POST "+pathSuspect, n.serveSuspicion)
	mux.HandleFunc("GET "+pathMap, func(w http.ResponseWriter, _ *http.Request) { reply(w, n.Map()) })
	mux.HandleFunc("POST "+pathMap, n.serveKnock)
	mux.HandleFunc("GET "+pathCharter, n.serveCharter)
	mux.HandleFunc("GET "+pathSight, n.serveSight)
	return &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !n.enter() {
				refuse(w, http.StatusServiceUnavailable, net.ErrClosed)
				return
			}
			defer n.running.Done()
			mux.ServeHTTP(w, r)
		}),
		ReadHeaderTimeout: helloMax, ReadTimeout: time.Minute, IdleTimeout: time.Minute, MaxHeaderBytes: headerMax,
	}
}

// enter counts a request in, unless the node is being closed.
func (n *Node) enter() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leaving {
		return false
	}
	n.running.Add(1)
	return true
}

func reply(w http.ResponseWriter, answer any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // whoever asked has gone
}

func refuse(w http.ResponseWriter, status int, err error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(failure{err.Error()})
}

func (n *Node) hello() hello {
	damage := n.damage()
	n.mu.Lock()
	defer n.mu.Unlock()
	i := n.identity
	h := hello{
		Version: protocolVersion, Life: n.life, Name: n.o.Name, Cluster: i.Cluster,
		Member: i.Stage == stageMember || i.Stage == stageFounding, Data: n.store.data && i.Stage == stageNone,
		Damage: fmt.Sprintf("%.500s", damage), Shard: further(n.place.shard), Spare: n.place.shard == noShard,
	}
	h.Listens = n.parts == nil && n.place.shard == placement.First && n.place.brought == nil
	h.Fresh = i.Fresh
	h.Progress = n.progress
	h.Progress.Waiting = fmt.Sprintf("%.300s", h.Progress.Waiting)
	if h.Member {
		h.Revision = n.place.known.Revision
	}
	if i.Stage == stageJoining && !n.store.data {
		h.Cluster = "" // nothing is here of it
	}
	if n.parts != nil {
		h.Open = i.Stage == stageMember && i.Diverged == ""
		h.Members = map[string]string{}
		h.Committed = map[uint16]uint64{}
		for id, g := range n.parts.Groups {
			s := g.Status()
			h.Committed[id] = s.Committed
			h.Leads = h.Leads || s.Leader == s.ID
			h.Open = h.Open && s.Leader != 0 && !s.Behind && s.Err == nil
			for _, m := range s.Members {
				h.Members[m.Name] = m.Address
			}
		}
	}
	return h
}

// lacks reports whether this node leads a group without that member.
func (n *Node) lacks(id uint64) bool {
	parts, err := n.open()
	if err != nil {
		return false
	}
	for _, g := range parts.Groups {
		s := g.Status()
		if s.Leader == s.ID && !slices.ContainsFunc(s.Members, func(m log.MemberStatus) bool { return m.ID == id }) {
			return true
		}
	}
	return false
}

var errNotOpen = errors.New("the node is starting, try again")

// open returns the parts of a node that runs.
func (n *Node) open() (Parts, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.parts == nil {
		return Parts{}, errNotOpen
	}
	return *n.parts, nil
}

func (n *Node) serveAdmit(w http.ResponseWriter, r *http.Request) {
	var a admission
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, messageMax)).Decode(&a); err != nil {
		refuse(w, http.StatusBadRequest, err)
		return
	}
	if err := a.check(n.Cluster()); err != nil {
		refuse(w, http.StatusBadRequest, err)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeMax)
	defer cancel()
	answerChange(w, n.admitTo(ctx, a))
}

func (n *Node) serveRemove(w http.ResponseWriter, r *http.Request) {
	var q removal
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, messageMax)).Decode(&q); err != nil {
		refuse(w, http.StatusBadRequest, err)
		return
	}
	if q.Cluster != n.Cluster() || q.Name == "" {
		refuse(w, http.StatusBadRequest, errors.New("the request is for another cluster, or names no node"))
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeMax)
	defer cancel()
	answerChange(w, n.remove(ctx, q))
}

func answerChange(w http.ResponseWriter, err error) {
	var refused *refusedError
	switch {
	case err == nil:
		reply(w, struct{}{})
	case errors.As(err, &refused):
		refuse(w, refused.status, err)
	case errors.Is(err, errTaken), errors.Is(err, errLast), errors.Is(err, errOld):
		refuse(w, http.StatusConflict, err)
	default:
		refuse(w, http.StatusServiceUnavailable, err)
	}
}

// lead has do called by the leader of the group, or of each group if it is 0: here, or by
// way of a request to it, whose body message makes.
func (n *Node) lead(ctx context.Context, group uint16, path string, message func(group uint16) any, do func(*log.Group) error) error {
	parts, err := n.open()
	if err != nil {
		return err
	}
	for id, g := range parts.Groups {
		if group != 0 && group != id {
			continue
		}
		s := g.Status()
		switch {
		case s.Leader == s.ID:
			err = do(g)
		case s.Leader == 0 || group != 0: // nobody is asked by way of two others
			err = log.ErrNotLeader
		default:
			err = log.ErrNotLeader
			for _, m := range s.Members {
				if m.ID == s.Leader {
					err = n.ask(ctx, m.Address, path, message(id), nil)
				}
			}
		}
		if err != nil {
			return fmt.Errorf("group %d: %w", id, err)
		}
	}
	return nil
}
