package api

import (
	"encoding/base64"
	"fmt"

	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
)

// exactPart writes the field exactHistograms: for each series, its histograms as messages of
// remote write in base64. The usual form lacks the schema and the bounds of empty buckets.
type exactPart struct {
	matrix        promql.Matrix
	series, point int
}

// exactHistograms returns a part that is empty unless the request asks for the field.
func exactHistograms(p *params, v parser.Value) part {
	if matrix, _ := v.(promql.Matrix); len(matrix) > 0 && p.get("histograms") == "exact" {
		return &exactPart{matrix: matrix}
	}
	return text(func(dst []byte) []byte { return dst })
}

func (p *exactPart) next(dst []byte) ([]byte, bool) {
	if p.series == 0 && p.point == 0 {
		dst = append(dst, `,"exactHistograms":[[`...)
	}
	for limit := len(dst) + blockBytes; len(dst) < limit; {
		points := p.matrix[p.series].Histograms
		if p.point == len(points) {
			if p.series, p.point = p.series+1, 0; p.series == len(p.matrix) {
				return append(dst, "]]"...), true
			}
			dst = append(dst, "],["...)
			continue
		}
		if p.point > 0 {
			dst = append(dst, ',')
		}
		message := prompb.FromFloatHistogram(points[p.point].T, points[p.point].H)
		encoded, err := message.Marshal()
		if err != nil {
			panic(fmt.Sprintf("a message of numbers can be encoded: %v", err))
		}
		dst = append(base64.StdEncoding.AppendEncode(append(dst, '"'), encoded), '"')
		p.point++
	}
	return dst, false
}
