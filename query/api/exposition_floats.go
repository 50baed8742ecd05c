package api

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/series/decimal"
)

// This file writes families of floats in the two formats that scrapers ask for. The bytes are those of
// package expfmt, which needs a message for each sample and label.

// exposedName is the name of a metric or label, escaped as the client asks.
type exposedName struct {
	stored, escaped string
	text            string // escaped, and in quotes if the text format needs them
}

func (e *exposition) newName(stored string) exposedName {
	n := exposedName{stored, stored, stored}
	if model.LegacyValidation.IsValidMetricName(stored) {
		return n
	}
	n.escaped = model.EscapeName(stored, e.escaping)
	n.text = n.escaped
	if !model.LegacyValidation.IsValidMetricName(n.escaped) {
		n.text = string(appendQuoted(nil, n.escaped))
	}
	return n
}

// labelName is newName for label i of a series. The series before mostly has the same name there.
func (e *exposition) labelName(i int, stored string) *exposedName {
	if i == len(e.names) {
		e.names = append(e.names, e.newName(stored))
	} else if e.names[i].stored != stored {
		e.names[i] = e.newName(stored)
	}
	return &e.names[i]
}

// appendText appends lines of the text format. The type is left out of a family that goes on.
func (e *exposition) appendText(dst []byte, samples promql.Vector, goesOn bool) []byte {
	name := e.newName(e.family.name)
	if !goesOn {
		dst = append(append(append(dst, "# TYPE "...), name.text...), " untyped\n"...)
	}
	opening := name.text + "{"
	if name.text != name.escaped {
		opening = "{" + name.text + ","
	}
	for _, s := range samples {
		dst = append(dst, opening...)
		for i, l := range e.labelsOf(s.Metric) {
			dst = append(append(dst, e.labelName(i, l.Name).text...), '=')
			dst = append(appendQuoted(dst, l.Value), ',')
		}
		dst = append(dst[:len(dst)-1], "} "...) // There is a comma, because each series has an instance.
		if s.F == 0 {
			s.F = 0 // without a sign
		}
		at := len(dst)
		dst = slices.Grow(dst, decimal.Room)[:at+decimal.Room]
		dst = dst[:at+decimal.PutGeneral((*[decimal.Room]byte)(dst[at:]), s.F)]
		dst = append(strconv.AppendInt(append(dst, ' '), s.T, 10), '\n')
	}
	return dst
}

// appendQuoted appends a string of the text format.
func appendQuoted(dst []byte, text string) []byte {
	dst = append(dst, '"')
	for i := range len(text) {
		switch c := text[i]; c {
		case '\\', '"':
			dst = append(dst, '\\', c)
		case '\n':
			dst = append(dst, '\\', 'n')
		default:
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}

// appendDelimited appends a dto.MetricFamily behind its length.
func (e *exposition) appendDelimited(dst []byte, samples promql.Vector) []byte {
	const (
		tagName      = 1<<3 | wireBytes // of a family and of a label
		tagType      = 3<<3 | wireVarint
		tagMetric    = 4<<3 | wireBytes
		tagPair      = 1<<3 | wireBytes
		tagPairValue = 2<<3 | wireBytes
		tagUntyped   = 5<<3 | wireBytes
		tagValue     = 1<<3 | wireFixed64
		tagTimestamp = 6<<3 | wireVarint
	)
	dst = append(dst, 0)
	family := len(dst)
	dst = appendField(dst, tagName, e.newName(e.family.name).escaped)
	dst = append(dst, tagType, byte(dto.MetricType_UNTYPED))
	for _, s := range samples {
		dst = append(dst, tagMetric, 0)
		metric := len(dst)
		for i, l := range e.labelsOf(s.Metric) {
			dst = append(dst, tagPair, 0)
			pair := len(dst)
			dst = appendField(dst, tagName, e.labelName(i, l.Name).escaped)
			dst = putLength(appendField(dst, tagPairValue, l.Value), pair)
		}
		dst = binary.LittleEndian.AppendUint64(append(dst, tagUntyped, 1+8, tagValue), math.Float64bits(s.F))
		dst = putLength(binary.AppendUvarint(append(dst, tagTimestamp), uint64(s.T)), metric)
	}
	return putLength(dst, family)
}
