package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"
)

// Manifest says what a backup consists of.
type Manifest struct {
	Format  int       `json:"format"`
	Name    string    `json:"name"`
	Taken   time.Time `json:"taken"`
	Version string    `json:"version"` // of the program that took it
	Files   []File    `json:"files"`   // by path
	// Of a server's own backup: the id of its store or cluster, and the node's name in a cluster.
	// Warnings say what the snapshot lacks.
	Source   string   `json:"source,omitempty"`
	Node     string   `json:"node,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// About is nil in a backup of release 0.4.0 or older.
	About *About `json:"about,omitempty"`
	// Shards is nil unless the backup is of a cluster with several.
	Shards *Shards `json:"shards,omitempty"`
}

// File is one file of a backup.
type File struct {
	Path   string `json:"path"` // relative, with slashes
	Size   int64  `json:"size"` // bytes
	SHA256 string `json:"sha256"`
}

// Bytes returns the size of all files.
func (m *Manifest) Bytes() int64 {
	var n int64
	for _, f := range m.Files {
		n += f.Size
	}
	return n
}

// Caveats returns the warnings, and one more unless the store is known to have been verified before the backup.
// Servers have always verified their own backups, and so has each release that writes externalFile.
// Version proves nothing: it may be "development", and is that of the command, not of the server.
func (m *Manifest) Caveats() []string {
	if m.Source != "" || slices.ContainsFunc(m.Files, func(f File) bool { return path.Base(f.Path) == externalFile }) {
		return m.Warnings
	}
	return append(slices.Clip(m.Warnings), "the backup is of release 0.3.0 or older, and does not say whether its store was sound: "+
		"to find damage that it has copied, run varve check on the restored folder")
}

const (
	storeFormat      = 1
	shardsFormat     = 2 // A release that knows no shards must neither restore nor prune it.
	manifestFormat   = shardsFormat
	manifestBytesMax = 256 << 20
	backupsPrefix    = "backups/"
	objectsPrefix    = "objects/"
	nameSuffix       = ".json"
)

func (f File) object() string { return objectsPrefix + f.SHA256[:2] + "/" + f.SHA256 }

// encodeManifest writes a manifest as two lines of JSON, the second of which
// holds the SHA-256 of the first: what was cut or changed is not a backup.
func encodeManifest(m *Manifest) ([]byte, error) {
	line, err := json.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode manifest: %w", err)
	}
	sum := sha256.Sum256(line)
	return fmt.Appendf(append(line, '\n'), "{\"sha256\":%q}\n", hex.EncodeToString(sum[:])), nil
}

// decodeManifest is the inverse of encodeManifest. What it returns can be
// restored without leaving the folder.
func decodeManifest(text []byte) (*Manifest, error) {
	line, seal, ok := bytes.Cut(text, []byte("\n"))
	if !ok {
		return nil, fmt.Errorf("%w: the manifest has no second line", ErrCorrupt)
	}
	var check struct{ SHA256 string }
	sum := sha256.Sum256(line)
	if err := json.Unmarshal(seal, &check); err != nil || check.SHA256 != hex.EncodeToString(sum[:]) {
		return nil, fmt.Errorf("%w: the manifest does not have the checksum that it states", ErrCorrupt)
	}
	m := new(Manifest)
	if err := json.Unmarshal(line, m); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if m.Format < 1 || m.Format > manifestFormat {
		return nil, formatError(m.Format)
	}
	if err := checkFiles(m.Files); err != nil {
		return nil, err
	}
	return m, nil
}

// formatError is the format of a manifest that this version cannot read.
type formatError int

func (e formatError) Error() string {
	return fmt.Sprintf("the backup has format %d, this version reads up to %d", int(e), manifestFormat)
}

func checkFiles(files []File) error {
	for i, f := range files {
		sum, err := hex.DecodeString(f.SHA256)
		switch {
		case err != nil || len(sum) != sha256.Size || f.SHA256 != hex.EncodeToString(sum):
			return fmt.Errorf("%w: file %q has no SHA-256", ErrCorrupt, f.Path)
		case !fs.ValidPath(f.Path) || f.Path == "." || f.Size < 0:
			return fmt.Errorf("%w: file %q of %d bytes", ErrCorrupt, f.Path, f.Size)
		case i > 0 && f.Path <= files[i-1].Path:
			return fmt.Errorf("%w: file %q is out of order", ErrCorrupt, f.Path)
		}
	}
	return nil
}

// Latest is the name that stands for the newest backup.
const Latest = "latest"

// Load reads the manifest of the backup called name, or of the newest.
func Load(ctx context.Context, from Repository, name string) (*Manifest, error) {
	if name == Latest {
		names, err := Names(ctx, from)
		if err != nil {
			return nil, err
		}
		if len(names) == 0 {
			return nil, fmt.Errorf("the repository has no backup: %w", ErrNotFound)
		}
		name = names[len(names)-1]
	}
	content, err := from.Get(ctx, backupsPrefix+name+nameSuffix)
	if err != nil {
		return nil, fmt.Errorf("read backup %s: %w", name, err)
	}
	text, err := io.ReadAll(io.LimitReader(content, manifestBytesMax))
	if err = errors.Join(err, content.Close()); err != nil {
		return nil, fmt.Errorf("read backup %s: %w", name, err)
	}
	m, err := decodeManifest(text)
	if err != nil {
		return nil, fmt.Errorf("read backup %s: %w", name, err)
	}
	return m, nil
}

// Names lists the backups, the oldest first.
func Names(ctx context.Context, in Repository) ([]string, error) {
	c, err := listCatalog(ctx, in)
	return c.names, err
}

// catalog is what lies under backupsPrefix.
type catalog struct {
	names []string        // of backups, the oldest first
	marks map[string]bool // of damaged objects and retired backups, by the mark's name
}

func listCatalog(ctx context.Context, in Repository) (catalog, error) {
	objects, err := in.List(ctx, backupsPrefix)
	if err != nil {
		return catalog{}, fmt.Errorf("list backups: %w", err)
	}
	c := catalog{marks: map[string]bool{}}
	for _, o := range objects {
		switch name, manifest := strings.CutSuffix(path.Base(o.Name), nameSuffix); {
		case strings.HasPrefix(name, unfinished):
		case manifest:
			c.names = append(c.names, name)
		case strings.HasSuffix(name, markSuffix), strings.HasSuffix(name, retiredSuffix):
			c.marks[o.Name] = true
		}
	}
	slices.Sort(c.names)
	return c, nil
}
