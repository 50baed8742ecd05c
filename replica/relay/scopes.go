package relay

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/series/restrict"
)

// The header of the scopes is a number. A restriction follows it in the form of a URL's query:
//
//	6;label.team=a&match=%7Bteam%3D%22a%22%7D
const (
	restrictionMark = ";"
	matchKey        = "match"
	labelPrefix     = "label."
)

func isDeletion(r *fasthttp.Request) bool {
	return bytes.HasSuffix(r.URI().PathOriginal(), []byte("/api/v1/admin/tsdb/delete_series"))
}

func formatScopes(scopes uint32, r *restrict.Restriction) string {
	number := strconv.FormatUint(uint64(scopes), 10)
	if r == nil {
		return number
	}
	parts := url.Values{matchKey: r.Filter.Selectors()}
	r.Labels.Range(func(l labels.Label) { parts.Set(labelPrefix+l.Name, l.Value) })
	return number + restrictionMark + parts.Encode()
}

func parseScopes(text string) (scopes uint32, r *restrict.Restriction, err error) {
	number, rest, restricted := strings.Cut(text, restrictionMark)
	bits, err := strconv.ParseUint(number, 10, 32)
	if err == nil && restricted {
		r, err = parseRestriction(rest)
	}
	if err != nil {
		return 0, nil, err
	}
	return uint32(bits), r, nil
}

// parseRestriction refuses unknown parts, with which a later release may narrow a caller further.
func parseRestriction(text string) (*restrict.Restriction, error) {
	parts, err := url.ParseQuery(text)
	if err != nil {
		return nil, err
	}
	r := new(restrict.Restriction)
	forced := map[string]string{}
	for key, values := range parts {
		switch name, isLabel := strings.CutPrefix(key, labelPrefix); {
		case isLabel && len(values) == 1:
			forced[name] = values[0]
		case key == matchKey:
			if r.Filter, err = restrict.Parse(values...); err != nil {
				return nil, err
			}
		default:
			return nil, fmt.Errorf("the restriction has the unknown or repeated part %.100q", key)
		}
	}
	if r.Filter == nil && len(forced) == 0 {
		return nil, errors.New("the restriction is empty")
	}
	r.Labels = labels.FromMap(forced)
	return r, nil
}
