package web

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"mime"
	"path"
	"sync"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
)

//go:embed dist
var dist embed.FS

const (
	index = "index.html"
	// sourceFile is where dist says of which source it was built.
	sourceFile = "source.sha256"
	// assets is where all files but the page are, in a folder named for the checksum
	// of all of them: what is at an address never changes.
	assets = "/assets/"
)

// policy lets the pages load what comes with them and talk to their own server.
// Styles inline are the editor's and the charts'.
const policy = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; " +
	"connect-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"

// Files are the files of the application, ready to be sent.
type Files struct {
	byPath map[string]file
	manual fs.FS
}

type file struct {
	plain []byte
	// packed compresses the file when it is first asked for, so that a start does not wait. It may be nil.
	packed           func() ([]byte, error)
	kind, tag, cache string
}

// Load prepares the files. manual has the pages of the manual, and may be nil.
func Load(manual fs.FS) (*Files, error) {
	byPath, err := prepareOnce()
	if err != nil {
		return nil, fmt.Errorf("load the web application: %w", err)
	}
	return &Files{byPath: byPath, manual: manual}, nil
}

// prepareOnce lets all nodes of a process share the files.
var prepareOnce = sync.OnceValues(prepare)

// prepare returns the files of dist by the path at which they are served.
func prepare() (map[string]file, error) {
	texts, sum, err := read()
	if err != nil {
		return nil, err
	}
	byPath := map[string]file{}
	folder := assets + sum[:16] + "/"
	for name, text := range texts {
		at, cache := folder+name, "private, max-age=31536000, immutable"
		if name == index {
			// Asked for each time; most answers are 304.
			at, cache = "/", "no-cache"
			text = bytes.ReplaceAll(text, []byte(`="./`), []byte(`=".`+folder))
		}
		packed := sync.OnceValues(func() ([]byte, error) { return pack(text) })
		byPath[at] = file{text, packed, mime.TypeByExtension(path.Ext(name)), `"` + sum[:16] + `"`, cache}
	}
	for _, at := range prometheusPaths {
		byPath[at] = byPath["/"]
	}
	return byPath, nil
}

// read returns the files of dist by name, and the checksum of all of them.
func read() (map[string][]byte, string, error) {
	texts, sum := map[string][]byte{}, sha256.New()
	err := fs.WalkDir(dist, "dist", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || path.Base(name) == sourceFile {
			return err
		}
		text, err := dist.ReadFile(name)
		texts[path.Base(name)] = text
		fmt.Fprintf(sum, "%s %d\n", name, len(text))
		sum.Write(text)
		return err
	})
	return texts, hex.EncodeToString(sum.Sum(nil)), err
}

func pack(text []byte) ([]byte, error) {
	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(text); err != nil {
		return nil, err
	}
	err = w.Close()
	return b.Bytes(), err
}

// Paths lists the paths that Handle serves; one that ends in a star is all below it.
func (f *Files) Paths() []string { return append([]string{"/", assets + "*"}, prometheusPaths...) }

// IsAsset reports whether a request asks for a file that a page loads, and not for a page.
func IsAsset(ctx *fasthttp.RequestCtx) bool { return bytes.HasPrefix(ctx.Path(), []byte(assets)) }

// Handle sends the file at a path, or says that the browser has it.
func (f *Files) Handle(ctx *fasthttp.RequestCtx) {
	found, ok := f.byPath[string(ctx.Path())]
	if !ok {
		found, ok = f.manualPage(string(ctx.Path()))
	}
	if !ok {
		ctx.SetStatusCode(fasthttp.StatusNotFound)
		return
	}
	h := &ctx.Response.Header
	h.Set("Content-Security-Policy", policy)
	h.Set("Cache-Control", found.cache)
	h.Set("ETag", found.tag)
	h.Set("Vary", "Accept-Encoding")
	if api.OwnTag(string(ctx.Request.Header.Peek("If-None-Match"))) == found.tag {
		ctx.SetStatusCode(fasthttp.StatusNotModified)
		return
	}
	ctx.SetContentType(found.kind)
	if found.packed != nil && ctx.Request.Header.HasAcceptEncoding("gzip") {
		if packed, err := found.packed(); err == nil {
			h.Set("Content-Encoding", "gzip")
			ctx.SetBody(packed)
			return
		}
	}
	ctx.SetBody(found.plain)
}
