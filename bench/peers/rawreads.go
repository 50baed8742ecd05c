package main

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/valyala/fasthttp"
)

// prepareRead makes r a remote read of the metric that q.query names.
func (s *running) prepareRead(r *fasthttp.Request, q question, end time.Time) {
	matcher := protoMessage{}.text(2, "__name__").text(3, q.query)
	query := protoMessage{}.varint(1, uint64(end.Add(-q.span).UnixMilli())).varint(2, uint64(end.UnixMilli())).bytes(3, matcher)
	request := protoMessage{}.bytes(1, query)
	if q.kind == readChunks {
		request = request.bytes(2, []byte{byte(prompb.ReadRequest_STREAMED_XOR_CHUNKS)})
	}
	r.Header.SetMethod(fasthttp.MethodPost)
	r.Header.SetContentType("application/x-protobuf")
	r.Header.SetContentEncoding("snappy")
	r.SetRequestURI(s.process.base + "/api/v1/read")
	r.SetBody(snappy.Encode(nil, request))
}

// readReply decodes the reply to a question.
func readReply(q question, body []byte) (answer, error) {
	a := answer{points: map[string][]point{}}
	switch q.kind {
	case readSamples:
		return a, a.addSamples(body)
	case readChunks:
		return a, a.addChunks(body)
	case federation:
		return a, a.addExposition(body)
	}
	a, err := readAnswer(body, q.ties)
	if q.kind == rangeQuery {
		a.names = 0 // ties also decide how many series the steps have together
	}
	return a, err
}

func (a answer) addPoint(key string, millis int64, value float64) {
	a.points[key] = append(a.points[key], point{float64(millis) / 1000, value})
}

func (a answer) addSamples(body []byte) error {
	plain, err := snappy.Decode(nil, body)
	if err != nil {
		return err
	}
	var reply prompb.ReadResponse
	if err := reply.Unmarshal(plain); err != nil {
		return err
	}
	for _, result := range reply.Results {
		for _, series := range result.Timeseries {
			key := seriesKey(series.ToLabels(&labels.ScratchBuilder{}, nil).Map())
			for _, sample := range series.Samples {
				a.addPoint(key, sample.Timestamp, sample.Value)
			}
		}
	}
	return nil
}

// addChunks reads frames of a length, a checksum and a message.
func (a answer) addChunks(body []byte) error {
	for len(body) > 0 {
		size, n := binary.Uvarint(body)
		if n <= 0 || len(body) < n+crc32.Size || size > uint64(len(body)-n-crc32.Size) {
			return io.ErrUnexpectedEOF
		}
		body = body[n+crc32.Size:]
		var frame prompb.ChunkedReadResponse
		if err := frame.Unmarshal(body[:size]); err != nil {
			return err
		}
		body = body[size:]
		for _, series := range frame.ChunkedSeries {
			key := seriesKey(series.ToLabels(&labels.ScratchBuilder{}, nil).Map())
			for _, sent := range series.Chunks {
				chunk, err := chunkenc.FromData(chunkenc.Encoding(sent.Type), sent.Data)
				if err != nil {
					return err
				}
				// A damaged chunk ends early, which the comparison shows.
				for it := chunk.Iterator(nil); it.Next() == chunkenc.ValFloat; {
					at, value := it.At()
					a.addPoint(key, at, value)
				}
			}
		}
	}
	return nil
}

func (a answer) addExposition(body []byte) error {
	for parser := textparse.NewPromParser(body, labels.NewSymbolTable(), false); ; {
		switch entry, err := parser.Next(); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case entry == textparse.EntrySeries:
			var ls labels.Labels
			parser.Labels(&ls)
			_, at, value := parser.Series()
			if at == nil {
				return errors.New("a federated sample has no time")
			}
			a.addPoint(seriesKey(ls.Map()), *at, value)
		}
	}
}
