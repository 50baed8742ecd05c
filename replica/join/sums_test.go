package join

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/varve-db/varve/cluster/wire"
)

// fileText takes several reads and chunks.
var fileText = strings.Repeat("content", readBytes/5)

type copyRecorder struct{ *httptest.ResponseRecorder }

func (copyRecorder) SetWriteDeadline(time.Time) error { return nil }

// streamOf returns the copy of a store with one file.
func streamOf(t *testing.T, text string, request copyRequest) []byte {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "file"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	w := copyRecorder{httptest.NewRecorder()}
	n := &Node{rate: rate.NewLimiter(rate.Inf, chunkBytes)}
	if _, err := n.sendStore(t.Context(), w, dir, request); err != nil {
		t.Fatal(err)
	}
	return w.Body.Bytes()
}

func receiveStream(t *testing.T, stream []byte) (stored []listedFile, err error) {
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	r := &receiving{
		in: bufio.NewReader(bytes.NewReader(stream)), to: root, folder: root.Name(),
		advance: func(int64, int64) {}, fits: func(int64) error { return nil },
		stored: func(f heldFile) error {
			stored = append(stored, f.listedFile)
			return nil
		},
	}
	err = r.run()
	return stored, err
}

func TestACopyAnnouncesItsQuickSums(t *testing.T) {
	if got := streamOf(t, "text", copyRequest{}); !bytes.HasPrefix(got, []byte(`{"files":1,"bytes":4,"quick":true}`)) {
		t.Errorf("got %q", got)
	}
}

func TestTheSumShowsDamage(t *testing.T) {
	stream := streamOf(t, fileText, copyRequest{})
	for _, at := range []int{100, len(fileText), len(stream) - 1} {
		if _, err := receiveStream(t, stream[:at]); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("cut at %d: %v", at, err)
		}
		flipped := bytes.Clone(stream)
		flipped[at] ^= 1
		if stored, err := receiveStream(t, flipped); !errors.Is(err, wire.ErrCorrupt) || len(stored) > 0 {
			t.Errorf("flip at %d: stored %v, %v", at, stored, err)
		}
	}
}

func TestTheSumTellsAHeldFile(t *testing.T) {
	held, err := receiveStream(t, streamOf(t, fileText, copyRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	again := copyRequest{Held: held}
	if len(streamOf(t, fileText, again)) > len(fileText) {
		t.Error("a held file is sent again")
	}
	if len(streamOf(t, "X"+fileText[1:], again)) < len(fileText) {
		t.Error("a changed file is not sent")
	}
}
