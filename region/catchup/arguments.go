package catchup

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/series"
)

// ParseHistory reads the arguments of a request for a copy.
func ParseHistory(args *fasthttp.Args) (h History, err error) {
	for name, into := range map[string]*int64{"start": &h.Start, "end": &h.End} {
		text := string(args.Peek(name))
		if text == "" && name == "end" {
			continue
		}
		at, err := time.Parse(time.RFC3339Nano, text)
		if seconds, fault := strconv.ParseInt(text, 10, 40); fault == nil {
			at = time.Unix(seconds, 0)
		} else if err != nil {
			return h, fmt.Errorf("%w: %s is %q, and has to be Unix seconds or RFC 3339", ErrRefused, name, text)
		}
		*into = at.UnixMilli()
	}
	if args.Has("end") && h.End <= max(h.Start, 0) {
		return h, fmt.Errorf("%w: end has to lie after start, and after 1970", ErrRefused)
	}
	h.Name, h.Value, _ = strings.Cut(string(args.Peek("label")), "=")
	if args.Has("label") && (h.Name == "" || h.Value == "" || h.Name == series.MetricName || !utf8.Valid(args.Peek("label"))) {
		return h, fmt.Errorf("%w: label has to be like region=us", ErrRefused)
	}
	if args.Has("force") {
		if h.Force, err = strconv.ParseBool(string(args.Peek("force"))); err != nil {
			return h, fmt.Errorf("%w: force has to be true or false", ErrRefused)
		}
	}
	return h, nil
}
