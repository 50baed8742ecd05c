package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/valyala/fasthttp"
	"golang.org/x/sys/unix"

	"github.com/varve-db/varve/internal/inflate"
)

// The server floor takes only the steps that no durable store can avoid. It reads a request, decompresses it,
// writes eight bytes a point, waits for a shared fdatasync, and responds. It decodes nothing, and keeps no series.

const (
	floorName = "floor"
	// floorPointsHeader has the number of a request's points. Without it, that is -samples-per-request.
	floorPointsHeader = "Points"
	floorPointBytes   = 8
	// floorLogBytes are written in advance and used again, so that a sync changes no metadata of the file.
	floorLogBytes = 16 << 20
)

// floorServer runs this program again.
func floorServer(o options) server {
	return server{
		name: floorName, binary: os.Args[0], readyPath: "/",
		args: func(dir, address string) []string {
			return []string{"-scratch=" + dir, "-floor-listen=" + address, "-samples-per-request=" + strconv.Itoa(o.perBody)}
		},
		flush: func(_ context.Context, _, dir string) (string, error) { return dir, nil },
	}
}

type floorHandler struct {
	points  string // of a request without the header
	zstd    *zstd.Decoder
	buffers sync.Pool // *[]byte
	log     *os.File
	zeros   []byte
	commits chan floorCommit
}

type floorCommit struct {
	bytes int
	done  chan error
}

// serveFloor runs until the process is killed.
func serveFloor(dir, address string, points int) (err error) {
	h := &floorHandler{points: strconv.Itoa(points), zeros: make([]byte, floorLogBytes), commits: make(chan floorCommit, replayConnections)}
	h.buffers.New = func() any { return new([]byte) }
	h.zstd, err = zstd.NewReader(nil)
	if err != nil {
		return err
	}
	h.log, err = os.Create(filepath.Join(dir, "floor.log"))
	if err != nil {
		return err
	}
	for page := range slices.Chunk(h.zeros, os.Getpagesize()) { // One large write would leave large pages in the cache.
		if _, err := h.log.Write(page); err != nil {
			return err
		}
	}
	if err := h.log.Sync(); err != nil {
		return err
	}
	go h.commitAll()
	return (&fasthttp.Server{Handler: h.handle, MaxRequestBodySize: 64 << 20}).ListenAndServe(address)
}

func (h *floorHandler) handle(ctx *fasthttp.RequestCtx) {
	if !ctx.IsPost() {
		return
	}
	buffer := h.buffers.Get().(*[]byte)
	points, err := strconv.Atoi(cmp.Or(string(ctx.Request.Header.Peek(floorPointsHeader)), h.points))
	if err == nil {
		*buffer, err = h.decompress((*buffer)[:0], ctx.PostBody(), string(ctx.Request.Header.ContentEncoding()))
	}
	h.buffers.Put(buffer)
	if err == nil && points > 0 {
		commit := floorCommit{floorPointBytes * points, make(chan error, 1)}
		h.commits <- commit
		err = <-commit.done
	}
	if err != nil {
		ctx.Error(err.Error(), fasthttp.StatusInternalServerError)
	}
}

// decompress uses Varve's decompressors.
func (h *floorHandler) decompress(dst, body []byte, encoding string) ([]byte, error) {
	switch encoding {
	case "snappy":
		size, err := snappy.DecodedLen(body)
		if err != nil {
			return dst, err
		}
		return snappy.Decode(slices.Grow(dst, size)[:size], body)
	case "zstd":
		return h.zstd.DecodeAll(body, dst)
	case "gzip":
		const slack = 1 << 10 // Package inflate wants room behind its output.
		size := int(binary.LittleEndian.Uint32(body[len(body)-4:])) + slack
		plain, ok := inflate.Gzip(slices.Grow(dst, size), body, size)
		if !ok {
			return dst, errors.New("the body is no gzip")
		}
		return plain, nil
	}
	return dst, nil
}

// commitAll gives all waiting requests one write and one sync.
func (h *floorHandler) commitAll() {
	var group []floorCommit
	offset := 0
	for first := range h.commits {
		group = append(group[:0], first)
		size := first.bytes
		for len(h.commits) > 0 {
			next := <-h.commits
			group = append(group, next)
			size += next.bytes
		}
		if offset+size > floorLogBytes {
			offset = 0
		}
		written, err := h.log.WriteAt(h.zeros[:min(size, floorLogBytes)], int64(offset))
		offset += written
		err = errors.Join(err, unix.Fdatasync(int(h.log.Fd())))
		for _, commit := range group {
			commit.done <- err
		}
	}
}
