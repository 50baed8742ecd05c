package ingest

import (
	"encoding/base64"
	"net/url"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"
)

// pushPath is followed by the labels of a push, as in job/backup/instance/db1. A Pushgateway's client appends
// /metrics/ and these labels to the URL that it is given.
const pushPath = "/api/v1/import/prometheus/metrics/"

// Push is ImportText for the clients of a Pushgateway, at the path that VictoriaMetrics has for them.
func (h *Handler) Push(ctx *fasthttp.RequestCtx) {
	h.importLines(ctx, expositionText, func(w *worker) (lineFormat, error) {
		if err := addPathLabels(ctx); err != nil {
			return lineFormat{}, err
		}
		return h.beginText(ctx, w)
	})
	if ctx.Response.StatusCode() == fasthttp.StatusNoContent { // Go's client takes that for a failure.
		ctx.SetStatusCode(fasthttp.StatusOK)
	}
}

// addPathLabels makes an extra_label of each label in the path of a push. They come before those of the query, which
// thus win: a proxy may have added them.
func addPathLabels(ctx *fasthttp.RequestCtx) error {
	_, path, _ := strings.Cut(string(ctx.URI().PathOriginal()), pushPath)
	var all []string
	for pair := range slices.Chunk(strings.Split(strings.TrimSuffix(path, "/"), "/"), 2) {
		name, value, ok := pathLabel(pair)
		if !ok {
			return bad("the path has %.200q, write its labels as job/NAME/LABEL/VALUE, and a value with a slash as LABEL@base64/VALUE",
				strings.Join(pair, "/"))
		}
		all = append(all, name+"="+value)
	}
	args := ctx.QueryArgs()
	for _, label := range args.PeekMulti("extra_label") {
		all = append(all, string(label))
	}
	args.Del("extra_label")
	for _, label := range all {
		args.Add("extra_label", label)
	}
	return nil
}

// pathLabel reads the two segments of a label.
func pathLabel(segments []string) (name, value string, ok bool) {
	if len(segments) != 2 {
		return "", "", false
	}
	name, err := url.PathUnescape(segments[0])
	if err != nil || strings.Contains(name, "=") {
		return "", "", false
	}
	value, err = url.PathUnescape(segments[1])
	name, encoded := strings.CutSuffix(name, "@base64")
	if err != nil || !encoded {
		return name, value, err == nil
	}
	decoded, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(value, "="))
	return name, string(decoded), err == nil
}
