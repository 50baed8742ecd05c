package join

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/internal/quicksum"
)

// readmitAfter is how long an admission serves: the log is kept from then on, but not for ever.
const readmitAfter = 10 * time.Minute

// stalledMax is how long a copy may go without a byte: the member may have to read a file
// that is here already before it sends the next.
const stalledMax = 2 * time.Minute

// copying brings the store of a member to this node, in as many attempts as it takes.
type copying struct {
	node *Node
	id   uint64    // 0: not admitted
	when time.Time // it was

	folder string // the joining one
	ledger ledger
	saved  time.Time // when the ledger was
	// spent is how long the ledger's source has been sending, until lastTable.
	spent     time.Duration
	lastTable time.Time

	running    bool      // the node's store is in use
	allDamaged time.Time // since when no member is whole
}

func (n *Node) newCopying() *copying {
	folder := filepath.Join(n.o.Folder, joiningFolder)
	return &copying{node: n, folder: folder, ledger: readLedger(folder), saved: n.o.Now()}
}

// run makes the node a learner and copies the store of one of the members.
func (c *copying) run(ctx context.Context, cluster string, answers []answer) error {
	n := c.node
	members := c.sources(cluster, answers)
	if len(members) == 0 {
		return fmt.Errorf("a member of cluster %s that is ready", cluster)
	}
	if !n.located() {
		return errors.New("an address of this node that others reach: name it")
	}
	if err := c.endFormer(ctx, cluster, members); err != nil {
		return c.waitsFor(err, answers)
	}
	if now := n.o.Now(); c.id == 0 || now.Sub(c.when) > readmitAfter {
		c.id, c.when = newID(n.o.Random), now
	}
	if err := c.admitted(ctx, cluster, members); err != nil {
		return err
	}
	_, err := c.copyWhole(ctx, cluster, members)
	if err != nil && !c.keepsStore() && c.hopeless(answers) {
		err = c.lastResort(ctx, cluster, members)
	}
	if err != nil {
		return c.waitsFor(err, answers)
	}
	return n.become(identity{Stage: stageCopied, Cluster: cluster, Name: n.o.Name, ID: c.id})
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// admitted has this node made a learner, by way of the first member that can.
func (c *copying) admitted(ctx context.Context, cluster string, members []answer) error {
	ctx, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()
	a := admission{Cluster: cluster, Member: c.node.self(c.id), Level: c.node.o.Level}
	if p := c.node.placed(); p.known.Shard(p.shard).Replacement().Enters(a.Member.Name) {
		a.Revision = p.known.Revision
	}
	var failed error
	for _, m := range members {
		err := c.node.ask(ctx, m.named, pathAdmit, a, nil)
		if err == nil {
			return nil
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

// copy brings the files of a member's store into the folder of joining ones.
func (c *copying) copy(ctx context.Context, source answer, request copyRequest) error {
	n := c.node
	from := source.named
	folder := c.folder
	if err := os.MkdirAll(folder, 0o750); err != nil {
		return err
	}
	folders := []string{n.StoreFolder(), folder}
	if c.running || n.known().Source != "" { // The files of a store in use change, and a fetched copy needs none of them.
		folders = folders[1:]
	}
	held, err := c.held(ctx, folders...)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := time.AfterFunc(stalledMax, func() { cancel(fmt.Errorf("nothing came from %s for %s", from, stalledMax)) })
	defer watch.Stop()
	request.Quick = true
	for _, f := range held {
		request.Held = append(request.Held, f.listedFile)
	}
	body, err := n.call(ctx, from, pathCopy, request)
	if err != nil {
		return err
	}
	defer body.Close()
	root, err := os.OpenRoot(folder)
	if err != nil {
		return err
	}
	defer root.Close()
	defer c.saveLedger()
	if source.hello.Name != c.ledger.Source {
		c.spent = 0
	}
	m := n.newMeter("copying the store")
	spent := c.spent
	r := &receiving{
		in: bufio.NewReaderSize(body, chunkBytes), to: root, folder: folder, held: held, fits: c.fits,
	}
	r.advance = func(done, total int64) {
		watch.Reset(stalledMax)
		m.report(Progress{From: from, Done: done, Total: total}, r.received, total-done)
	}
	r.stored = func(f heldFile) error {
		if f.place == "" && isTable(f.Path) { // It is new here.
			c.lastTable = n.o.Now()
			c.spent = spent + c.lastTable.Sub(m.began)
		}
		return c.noteFile(source.hello.Name, f)
	}
	if err := r.run(); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		return fmt.Errorf("copy the store of %s: %w", from, err)
	}
	n.o.Log.Info("store copied", "from", from, "bytes", r.total, "received", r.received)
	return nil
}

// fits refuses a copy that would fill the disk of a running node.
func (c *copying) fits(bytes int64) error {
	if !c.running || c.node.o.Free == nil {
		return nil
	}
	o, needed := &c.node.o, uint64(bytes+bytes/4)
	free, err := o.Free(o.Folder)
	if err == nil && free < needed && free+uint64(o.Aside.Bytes()) >= needed {
		o.Aside.MakeRoom(int64(needed), "a copy of the store")
		free, err = o.Free(o.Folder)
	}
	if err == nil && free < needed {
		err = fmt.Errorf("the copy needs %d MiB of free disk beside the old store, and there are %d", needed>>20, free>>20)
	}
	return err
}

// held returns the files in the folders, with their sums, by path. Those of later folders
// come before others of the same path.
func (c *copying) held(ctx context.Context, folders ...string) (map[string]heldFile, error) {
	all := map[string]heldFile{}
	for _, folder := range slices.Backward(folders) {
		err := filepath.WalkDir(folder, func(place string, entry fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) && place == folder {
				return nil
			}
			if err != nil || !entry.Type().IsRegular() {
				return err
			}
			info, err := entry.Info()
			if err != nil {
				return err
			}
			name, err := filepath.Rel(folder, place)
			if err != nil {
				return err
			}
			name = filepath.ToSlash(name)
			if _, found := all[name]; found || name == ledgerFile {
				return nil
			}
			f := c.ledger.Files[name]
			if !f.unchanged(info) {
				if folder != c.folder {
					c.node.progressed(Progress{Waiting: "the checksums of its old store, whose files it may use again"})
				}
				f = heldFile{listedFile: listedFile{Path: name, Size: info.Size()}, Changed: info.ModTime().UnixNano()}
				if f.Sum, err = sumOf(ctx, place); err != nil {
					return err
				}
			}
			f.place = place
			all[name] = f
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("read what is here of the store: %w", err)
		}
	}
	c.ledger.Files = maps.Clone(all)
	return all, nil
}

// receiving writes a stream of files into a folder.
type receiving struct {
	in      *bufio.Reader
	to      *os.Root
	folder  string
	held    map[string]heldFile
	advance func(done, total int64)
	fits    func(bytes int64) error
	stored  func(heldFile) error

	buffer                []byte
	done, total, received int64
}

func (r *receiving) run() error {
	var b beginning
	if err := r.line(&b); err != nil {
		return err
	}
	if b.Files < 1 || b.Files > filesMax || b.Bytes < 0 {
		return fmt.Errorf("%w: %d files of %d bytes", wire.ErrCorrupt, b.Files, b.Bytes)
	}
	if err := r.fits(b.Bytes); err != nil {
		return err
	}
	r.total = b.Bytes
	r.buffer = make([]byte, chunkBytes)
	r.advance(0, r.total)
	wanted := map[string]bool{ledgerFile: true}
	for range b.Files {
		var f sentFile
		if err := r.line(&f); err != nil {
			return err
		}
		if !fs.ValidPath(f.Path) || f.Path == "." || f.Size < 0 || wanted[f.Path] {
			return fmt.Errorf("%w: file %q of %d bytes", wire.ErrCorrupt, f.Path, f.Size)
		}
		wanted[f.Path] = true
		if err := r.file(f); err != nil {
			return fmt.Errorf("file %s: %w", f.Path, err)
		}
	}
	return r.finish(wanted)
}

// line reads a line of JSON, which is bounded by the reader's buffer.
func (r *receiving) line(into any) error {
	text, err := r.in.ReadSlice('\n')
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("%w: %w", wire.ErrCorrupt, err)
	}
	return nil
}

func (r *receiving) file(f sentFile) error {
	if f.Held {
		r.done += f.Size
		r.advance(r.done, r.total)
		if err := r.keep(f); err != nil {
			return err
		}
		kept := r.held[f.Path]
		kept.Origin = f.Origin
		return r.stored(kept)
	}
	if dir := path.Dir(f.Path); dir != "." {
		if err := r.to.MkdirAll(dir, 0o750); err != nil {
			return err
		}
	}
	// It may be linked with the store that is being replaced.
	if err := r.to.Remove(f.Path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	out, err := r.to.OpenFile(f.Path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	sum := quicksum.New()
	err = r.content(out, sum, f.Size)
	if err == nil {
		err = out.Sync()
	}
	if err = errors.Join(err, out.Close()); err != nil {
		return err
	}
	listed := listedFile{Path: f.Path, Size: f.Size, Origin: f.Origin, Sum: fmt.Sprintf("%x", sum.Sum(nil))}
	return r.stored(heldFile{listedFile: listed})
}

func (r *receiving) content(out io.Writer, sum hash.Hash, size int64) error {
	to := io.MultiWriter(out, sum)
	for left := size; left > 0; {
		read, err := io.ReadFull(r.in, r.buffer[:min(left, chunkBytes)])
		if err == nil {
			_, err = to.Write(r.buffer[:read])
		}
		n := int64(read)
		left -= n
		r.done += n
		r.received += n
		r.advance(r.done, r.total)
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return err
		}
	}
	sent := make([]byte, sum.Size())
	if _, err := io.ReadFull(r.in, sent); err != nil {
		return err
	}
	if !bytes.Equal(sum.Sum(nil), sent) {
		return fmt.Errorf("%w: its checksum is another one", wire.ErrCorrupt)
	}
	return nil
}

// keep takes a file that is here already.
func (r *receiving) keep(f sentFile) error {
	h, ok := r.held[f.Path]
	if !ok || h.Size != f.Size {
		return fmt.Errorf("%w: it is not here", wire.ErrCorrupt)
	}
	to := filepath.Join(r.folder, filepath.FromSlash(f.Path))
	if h.place == to {
		return platform.SyncFile(to) // the process that wrote it may have ended before it could
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o750); err != nil {
		return err
	}
	if os.Link(h.place, to) == nil {
		return nil
	}
	in, err := os.Open(h.place) // not all file systems have links
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	out, err := r.to.OpenFile(f.Path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	if _, err = io.Copy(out, in); err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}

// finish removes what does not belong to the store, and makes all else durable.
func (r *receiving) finish(wanted map[string]bool) error {
	var folders []string
	err := filepath.WalkDir(r.folder, func(place string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			folders = append(folders, place)
			return nil
		}
		name, err := filepath.Rel(r.folder, place)
		if err != nil || wanted[filepath.ToSlash(name)] {
			return err
		}
		return os.Remove(place)
	})
	for _, dir := range folders {
		err = errors.Join(err, platform.SyncFolder(dir))
	}
	return err
}
