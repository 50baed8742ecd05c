package join

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/varve-db/varve/internal/platform"
)

const (
	// ledgerFile lies in the joining folder, and stays in the store that the folder becomes.
	ledgerFile = "RECEIVED"
	// ledgerPause lies between two saves during a copy.
	ledgerPause = 30 * time.Second
)

// ledger is what a node knows of the files that it has copied. With it, neither side reads them again in the next
// attempt. Its loss costs only time.
type ledger struct {
	Source string              `json:"source"` // the member that has sent the last file
	Files  map[string]heldFile `json:"files"`  // by path
}

// heldFile is a file that is here, and what it was when its sum was found.
type heldFile struct {
	listedFile
	Changed  int64 `json:"changed"`            // Unix nanoseconds
	Verified bool  `json:"verified,omitempty"` // It is a table whose blocks have their checksums.

	place string // path on this node
}

func (f heldFile) unchanged(info fs.FileInfo) bool {
	return f.Sum != "" && f.Size == info.Size() && f.Changed == info.ModTime().UnixNano()
}

func readLedger(folder string) (l ledger) {
	text, err := os.ReadFile(filepath.Join(folder, ledgerFile))
	if err != nil || json.Unmarshal(text, &l) != nil || l.Files == nil {
		return ledger{Files: map[string]heldFile{}}
	}
	return l
}

// saveLedger logs its failure.
func (c *copying) saveLedger() {
	c.saved = c.node.o.Now()
	text, err := json.Marshal(c.ledger)
	if err == nil {
		err = platform.ReplaceFile(filepath.Join(c.folder, ledgerFile), text, 0o640)
	}
	if err != nil {
		c.node.o.Log.Warn("list of copied files not saved: after a restart the node reads them again", "error", err)
	}
}

// noteFile enters a file that is durable in the joining folder.
func (c *copying) noteFile(source string, f heldFile) error {
	info, err := os.Stat(filepath.Join(c.folder, filepath.FromSlash(f.Path)))
	if err != nil {
		return err
	}
	f.Verified = f.Verified && f.unchanged(info)
	f.Changed = info.ModTime().UnixNano()
	c.ledger.Files[f.Path] = f
	c.ledger.Source = source
	if c.node.o.Now().Sub(c.saved) >= ledgerPause {
		c.saveLedger()
	}
	return nil
}

// reuseLedger lets the next copy rely on the store's ledger. It is for a store whose only fault is its age.
func (n *Node) reuseLedger() {
	folder := filepath.Join(n.o.Folder, joiningFolder)
	if n.damage() == "" && os.MkdirAll(folder, 0o750) == nil {
		_ = os.Rename(filepath.Join(n.StoreFolder(), ledgerFile), filepath.Join(folder, ledgerFile)) // A founder has none.
	}
}
