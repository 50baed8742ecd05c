package join

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/varve-db/varve/internal/quicksum"
	"github.com/varve-db/varve/kv"
)

// A copy of a store is one answer: a line with a beginning, then for each file a line
// with a sentFile and, unless the other side holds it, its content and its
// checksum (sums.go). Lines are JSON. The checkpoint that is sent exists as long as the request.

const (
	chunkBytes   = 64 << 10
	readBytes    = 256 << 10 // of a file at a time
	filesMax     = 4 << 20
	copyBytesMax = 256 << 20 // of a request, which lists files
	writeMax     = time.Minute
)

// copyRequest asks for the store.
type copyRequest struct {
	Cluster string `json:"cluster"`
	// Held are the files that the other side has.
	Held []listedFile `json:"held,omitempty"`
	// Damaged says that it takes a damaged store, because no member has a whole one.
	Damaged bool `json:"damaged,omitempty"`
	// Shortens and Quick are for a source of release 0.9.0. Without them it sends whole logs, and sums of SHA-256.
	Shortens bool `json:"shortens,omitempty"`
	Quick    bool `json:"quick,omitempty"`
}

// listedFile is a file of a store.
type listedFile struct {
	Path string `json:"path"` // with slashes, from the store's folder
	Size int64  `json:"size"`
	Sum  string `json:"xxh128,omitempty"` // of package quicksum, in hexadecimal
	// Origin names a table at its source, which knows it again without reading it.
	Origin string `json:"origin,omitempty"`
}

type beginning struct {
	Files int   `json:"files"`
	Bytes int64 `json:"bytes"`
	Quick bool  `json:"quick,omitempty"` // always set: release 0.9.0 expects SHA-256 without it
}

type sentFile struct {
	Path   string `json:"path"`
	Size   int64  `json:"size"`
	Held   bool   `json:"held,omitempty"` // its content does not follow
	Origin string `json:"origin,omitempty"`
}

func (n *Node) serveCopy(w http.ResponseWriter, r *http.Request) {
	var request copyRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, copyBytesMax)).Decode(&request); err != nil {
		refuse(w, http.StatusBadRequest, err)
		return
	}
	if request.Cluster != n.Cluster() {
		refuse(w, http.StatusBadRequest, errors.New("the request is for another cluster"))
		return
	}
	shortens := !request.Damaged
	parts, err := n.open()
	if err == nil && !n.hello().Open {
		err = errors.New("this node has no leader, or lags behind it")
	}
	if err == nil {
		request.Damaged, err = n.withhold(request)
	}
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	select {
	case n.copies <- struct{}{}:
		defer func() { <-n.copies }()
	default:
		refuse(w, http.StatusServiceUnavailable, fmt.Errorf("%d nodes copy this node's store already", cap(n.copies)))
		return
	}
	// The server's limit for reading a request would end it while the answer goes on.
	if err := http.NewResponseController(w).SetReadDeadline(time.Time{}); err != nil {
		refuse(w, http.StatusInternalServerError, err)
		return
	}
	started := n.o.Now()
	var sent int64
	made := false // a damaged MANIFEST fails the checkpoint, with errors of many kinds
	var store kv.Checkpointer = parts.Store
	if shortens {
		store = shortLogs{parts}
	}
	err = n.withCheckpoint(store, func(dir string) (err error) {
		made = true
		sent, err = n.sendStore(r.Context(), w, dir, request)
		return err
	})
	if !made || errors.Is(err, kv.ErrCorrupt) {
		n.suspect(err.Error())
	}
	if err != nil {
		n.o.Log.Warn("copy of the store ended early", "to", r.RemoteAddr, "sent_bytes", sent, "error", err)
		panic(http.ErrAbortHandler) // the other side sees that there is no more
	}
	n.o.Log.Info("store copied by another node", "to", r.RemoteAddr, "sent_bytes", sent, "seconds", n.o.Now().Sub(started).Seconds())
}

// sendStore writes the checkpoint in dir to w.
func (n *Node) sendStore(ctx context.Context, w http.ResponseWriter, dir string, request copyRequest) (sent int64, err error) {
	files, total, err := list(dir, n.ID())
	if err != nil {
		return 0, err
	}
	held := map[string]listedFile{}
	for _, f := range request.Held {
		held[f.Path] = f
	}
	s := &sending{
		ctx: ctx, node: n, control: http.NewResponseController(w), out: bufio.NewWriterSize(w, chunkBytes),
		buffer: make([]byte, readBytes),
	}
	if err := s.line(beginning{Files: len(files), Bytes: total, Quick: true}); err != nil {
		return 0, err
	}
	for _, f := range files {
		if err := s.file(dir, f, held[f.Path]); err != nil {
			return s.sent, fmt.Errorf("file %s: %w", f.Path, err)
		}
	}
	return s.sent, s.out.Flush()
}

// list returns the files below a checkpoint of a member, and how large all are.
func list(dir string, member uint64) (files []listedFile, total int64, err error) {
	err = fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		f := listedFile{Path: path, Size: info.Size()}
		if isTable(path) {
			f.Origin = fmt.Sprintf("%x-%x", member, info.ModTime().UnixNano())
		}
		files = append(files, f)
		total += info.Size()
		return nil
	})
	return files, total, err
}

// isTable reports whether a store never changes a file, nor uses its name again.
func isTable(path string) bool { return filepath.Ext(path) == ".sst" }

// sending writes files to another node, no faster than this one may.
type sending struct {
	ctx     context.Context //nolint:containedctx // of the request that it answers
	node    *Node
	control *http.ResponseController
	out     *bufio.Writer
	buffer  []byte
	sent    int64
}

func (s *sending) line(what any) error {
	text, err := json.Marshal(what)
	if err != nil {
		return err
	}
	_, err = s.Write(append(text, '\n'))
	return err
}

// Write implements io.Writer.
func (s *sending) Write(p []byte) (written int, err error) {
	for len(p) > 0 {
		chunk := p[:min(len(p), chunkBytes)]
		if err := s.node.rate.WaitN(s.ctx, len(chunk)); err != nil {
			return written, err
		}
		if err := s.control.SetWriteDeadline(time.Now().Add(writeMax)); err != nil {
			return written, err
		}
		n, err := s.out.Write(chunk)
		written += n
		s.sent += int64(n)
		if err != nil {
			return written, err
		}
		p = p[n:]
	}
	return written, nil
}

func (s *sending) file(dir string, f, held listedFile) error {
	path := filepath.Join(dir, filepath.FromSlash(f.Path))
	if f.Origin != "" && held.Origin == f.Origin && held.Size == f.Size {
		return s.line(sentFile{f.Path, f.Size, true, f.Origin})
	}
	if held.Sum != "" && held.Size == f.Size {
		// The reader waits meanwhile, and is to see the files before.
		if err := s.out.Flush(); err != nil {
			return err
		}
		sum, err := sumOf(s.ctx, path)
		if err != nil {
			return err
		}
		if sum == held.Sum {
			return s.line(sentFile{f.Path, f.Size, true, f.Origin})
		}
	}
	if err := s.line(sentFile{Path: f.Path, Size: f.Size, Origin: f.Origin}); err != nil {
		return err
	}
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	sum := quicksum.New()
	n, err := io.CopyBuffer(io.MultiWriter(s, sum), io.LimitReader(in, f.Size), s.buffer)
	if err != nil {
		return err
	}
	if n < f.Size {
		return io.ErrUnexpectedEOF
	}
	_, err = s.Write(sum.Sum(nil))
	return err
}
