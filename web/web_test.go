package web

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/valyala/fasthttp"
)

var stamp = flag.Bool("stamp", false, "note in dist of which source it was built; make web does")

// TestDistIsBuiltFromSource fails when the source has changed and make web was
// not called.
func TestDistIsBuiltFromSource(t *testing.T) {
	sum, err := sourceSum(os.DirFS("ui"))
	if err != nil {
		t.Fatal(err)
	}
	if *stamp {
		if err := os.WriteFile("dist/"+sourceFile, []byte(sum+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	built, err := os.ReadFile("dist/" + sourceFile)
	if err != nil {
		t.Fatal(err)
	}
	if strings.TrimSpace(string(built)) != sum {
		t.Error("web/dist was built from another source: call make web")
	}
}

func TestDistHasTheLicenseOfEachPackage(t *testing.T) {
	text, err := dist.ReadFile("dist/licenses.txt")
	packages := regexp.MustCompile(`\n## \S+ - \d`).Split(string(text), -1)[1:]
	if err != nil || len(packages) < 12 {
		t.Fatalf("%d packages: %v", len(packages), err)
	}
	for _, one := range packages {
		if !strings.Contains(strings.ToLower(one), "copyright") {
			t.Errorf("no text of a license: %s", one)
		}
	}
}

func ask(t *testing.T, f *Files, path string, headers ...string) *fasthttp.RequestCtx {
	t.Helper()
	ctx := &fasthttp.RequestCtx{}
	ctx.Request.SetRequestURI(path)
	for i := 0; i < len(headers); i += 2 {
		ctx.Request.Header.Set(headers[i], headers[i+1])
	}
	f.Handle(ctx)
	return ctx
}

func TestFilesAreServed(t *testing.T) {
	f, err := Load(nil)
	if err != nil {
		t.Fatal(err)
	}
	total := 0
	for path := range f.byPath {
		plain := ask(t, f, path)
		if plain.Response.StatusCode() != 200 || len(plain.Response.Body()) == 0 {
			t.Errorf("%s: %d", path, plain.Response.StatusCode())
		}
		if !strings.Contains(string(plain.Response.Header.Peek("Content-Security-Policy")), "default-src 'none'") {
			t.Errorf("%s has no content security policy", path)
		}
		if kept := strings.Contains(string(plain.Response.Header.Peek("Cache-Control")), "immutable"); kept != strings.HasPrefix(path, assets) {
			t.Errorf("%s is kept without asking: %t", path, kept)
		}
		packed := ask(t, f, path, "Accept-Encoding", "gzip")
		total += len(packed.Response.Body())
		r, err := gzip.NewReader(bytes.NewReader(packed.Response.Body()))
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r)
		if err != nil || !bytes.Equal(text, plain.Response.Body()) {
			t.Errorf("%s differs when packed: %v", path, err)
		}
		again := ask(t, f, path, "If-None-Match", string(plain.Response.Header.Peek("ETag")))
		if again.Response.StatusCode() != 304 || len(again.Response.Body()) > 0 {
			t.Errorf("%s asked again: %d", path, again.Response.StatusCode())
		}
	}
	if total > 440_000 {
		t.Errorf("the application takes %d bytes compressed, 440,000 is the limit", total)
	}
	if missing := ask(t, f, "/nothing"); missing.Response.StatusCode() != 404 {
		t.Errorf("a file that is not there: %d", missing.Response.StatusCode())
	}
}

// TestTheFirstLoadIsSmall adds up the frame, which has the front page and the query page, and all that it imports at once.
func TestTheFirstLoadIsSmall(t *testing.T) {
	texts, _, err := read()
	if err != nil {
		t.Fatal(err)
	}
	imports := regexp.MustCompile(`(?:from|import)"\./([^"]+)"`)
	names, total := []string{index, "index.css", "app.js"}, 0
	for i := 0; i < len(names); i++ {
		packed, err := pack(texts[names[i]])
		if err != nil || len(texts[names[i]]) == 0 {
			t.Fatalf("%s is missing: %v", names[i], err)
		}
		total += len(packed)
		for _, found := range imports.FindAllSubmatch(texts[names[i]], -1) {
			if !slices.Contains(names, string(found[1])) {
				names = append(names, string(found[1]))
			}
		}
	}
	t.Logf("%v take %d bytes compressed", names, total)
	if total >= 55_000 {
		t.Error("the limit is 55,000")
	}
}

// TestNothingComesFromElsewhere looks for addresses of other hosts in the page,
// and for absolute ones, which a route prefix would break.
func TestNothingComesFromElsewhere(t *testing.T) {
	f, err := Load(nil)
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`(?:src|href)="([^"]*)"`).FindAllStringSubmatch(string(f.byPath["/"].plain), -1)
	if len(found) < 3 {
		t.Fatalf("the page names %d files", len(found))
	}
	for _, m := range found {
		if strings.HasPrefix(m[1], "data:") {
			continue
		}
		if at, relative := strings.CutPrefix(m[1], "."); !relative || f.byPath[at].plain == nil {
			t.Errorf("the page loads %s, which is not a relative address of a file", m[1])
		}
	}
}

// sourceSum returns the checksum of all that the application is built of.
func sourceSum(ui fs.FS) (string, error) {
	h := sha256.New()
	err := fs.WalkDir(ui, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			if entry.Name() == "node_modules" || entry.Name() == "test" {
				return fs.SkipDir
			}
			return nil
		}
		if strings.HasPrefix(entry.Name(), ".") {
			return nil
		}
		text, err := fs.ReadFile(ui, name)
		fmt.Fprintf(h, "%s %d\n", name, len(text))
		h.Write(text)
		return err
	})
	return hex.EncodeToString(h.Sum(nil)), err
}

func TestTheManualIsServed(t *testing.T) {
	page := &fstest.MapFile{Data: []byte("# Keys")}
	f, err := Load(fstest.MapFS{"keys/KEYS.md": page})
	if err != nil {
		t.Fatal(err)
	}
	const path = manualFolder + "keys/KEYS.md"
	got := &ask(t, f, path, "Accept-Encoding", "gzip").Response
	if string(got.Body()) != "# Keys" || !bytes.HasPrefix(got.Header.ContentType(), []byte("text/plain")) {
		t.Errorf("the page is %s", got)
	}
	for _, want := range []int{304, 200} {
		if code := ask(t, f, path, "If-None-Match", string(got.Header.Peek("ETag"))).Response.StatusCode(); code != want {
			t.Errorf("%s asked again: %d, want %d", page.Data, code, want)
		}
		page.Data = []byte("# Keys of the next version")
	}
	for _, name := range []string{"", "keys", "keys/NONE.md"} {
		if code := ask(t, f, manualFolder+name).Response.StatusCode(); code != 404 {
			t.Errorf("%q: %d", name, code)
		}
	}
}
