package recorded

import (
	"encoding/binary"
	"math"
	"math/rand/v2"

	"google.golang.org/protobuf/encoding/protowire"
)

// Variation gives new values to copies of OTLP requests. A store would compress values that repeat
// far better than real ones.
type Variation struct {
	points [][]variedPoint // by request
	random *rand.Rand
}

// variedPoint is a point of a gauge or a sum.
type variedPoint struct {
	offset          int // of its value in the request
	integer         bool
	previous, value float64
	series          *variedSeries
}

type variedSeries struct {
	first, last float64
	falls       bool
}

// NewVariation follows each series through the requests, which are in order of time.
func NewVariation(requests []Request) *Variation {
	v := &Variation{points: make([][]variedPoint, len(requests)), random: rand.New(rand.NewPCG(1, 2))}
	known := map[string]*variedSeries{}
	for i, request := range requests {
		visitNumbers(request.Body, func(name string, encoded []byte, integer bool) {
			bits := binary.LittleEndian.Uint64(encoded)
			value := math.Float64frombits(bits)
			if integer {
				value = float64(int64(bits))
			}
			if known[name] == nil {
				known[name] = &variedSeries{first: value, last: value}
			}
			s := known[name]
			v.points[i] = append(v.points[i], variedPoint{cap(request.Body) - cap(encoded), integer, s.last, value, s})
			s.falls = s.falls || value < s.last
			s.last = value
		})
	}
	return v
}

// Apply changes body, a copy of the ith request. Each value moves to a random place between itself and
// the previous value. A series that never falls goes on from where the earlier laps have left it.
func (v *Variation) Apply(body []byte, i, lap int) {
	for _, p := range v.points[i] {
		value := p.previous + v.random.Float64()*(p.value-p.previous)
		if !p.series.falls {
			value += float64(lap) * (p.series.last - p.series.first)
		}
		bits := math.Float64bits(value)
		if p.integer {
			bits = uint64(int64(value))
		}
		binary.LittleEndian.PutUint64(body[p.offset:], bits)
	}
}

// visitNumbers calls found for the value of each point of a gauge or a sum, with a name for its series.
func visitNumbers(body []byte, found func(name string, encoded []byte, integer bool)) {
	const gauge, sum, attributes, asDouble, asInt = 5, 7, 7, 4, 6
	for resource := range fields(body, 1) {
		for metric := range fields(resource, 2, 2) {
			for _, kind := range []protowire.Number{gauge, sum} {
				for point := range fields(metric, kind, 1) {
					name := string(field(resource, 1)) + string(field(metric, 1))
					for attribute := range fields(point, attributes) {
						name += string(attribute)
					}
					for encoded := range fields(point, asDouble) {
						found(name, encoded, false)
					}
					for encoded := range fields(point, asInt) {
						found(name, encoded, true)
					}
				}
			}
		}
	}
}
