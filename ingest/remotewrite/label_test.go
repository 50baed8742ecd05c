package remotewrite

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

var labelSets = [][]labels.Label{
	{{Name: "team", Value: "a"}},
	{{Name: "A", Value: "first"}, {Name: "a", Value: ""}, {Name: "job", Value: strings.Repeat("é", 100)}, {Name: "zz", Value: "last"}},
}

// setAll is the model of Label.
func setAll(t testing.TB, b *series.Batch, set []labels.Label) {
	for i := range b.Rows {
		ls, err := b.Labels(i).Decode(new(labels.ScratchBuilder))
		if err != nil {
			t.Fatal(err)
		}
		builder := labels.NewBuilder(ls)
		for _, l := range set {
			builder.Set(l.Name, l.Value)
		}
		b.Relabel(i, series.AppendLabels(nil, builder.Labels()))
	}
}

// labelAgrees expects that no body yields a series without the labels, and that a faultless body changes in nothing else.
func labelAgrees(t *testing.T, version int, body []byte, set []labels.Label) (compared int) {
	decode := DecodeV1
	if version == 2 {
		decode = DecodeV2
	}
	var got, want series.Batch
	rules := series.LabelRules{LabelsMax: 200}
	wantErr := decode(&want, body, rules)
	labelled, err := new(Decoder).Label(nil, version, body, set, 1<<30)
	if err == nil {
		err = decode(&got, labelled, series.LabelRules{})
	}
	if err != nil {
		if wantErr == nil && !errors.Is(err, ErrTooLarge) {
			t.Fatalf("%x: %v", body, err)
		}
		return 0
	}
	for i := range got.Rows {
		for _, l := range set {
			if string(got.Labels(i).Get(l.Name)) != l.Value {
				t.Fatalf("%x: %s lacks %v", body, got.Labels(i), l)
			}
		}
	}
	if wantErr != nil || !want.Refused.Empty() {
		return 0
	}
	setAll(t, &want, set)
	if dump(&got) != dump(&want) {
		t.Fatalf("%x: got\n%s\nwant\n%s", body, dump(&got), dump(&want))
	}
	return len(got.Rows)
}

func labelSeeds() [][]byte {
	var b series.Batch
	b.AddSeries(labels.FromStrings(series.MetricName, "m", "a", "1", "job", "j", "team", "b", "teal", "b"))
	b.AddSample(5, 4, 3)
	b.AddHistogram(series.Histogram{Timestamp: 7, Int: intHistogram()})
	b.BeginLabelsFrom(labels.FromStrings("team", "trace"))
	b.AddExemplar(6, 1, series.LabelRules{})
	b.Metadata = []series.Metadata{{Metric: "m", Type: "histogram", Help: "h"}, {Metric: "alone", Type: "gauge"}}

	var e encoder // The label follows the sample, and the second of its names counts.
	e.sample(2, 1, 1, 0)
	at := e.open()
	e.bytes(1, "other")
	e.bytes(2, "b")
	e.bytes(1, "team")
	e.close(1, at)
	e.labelsV1(series.AppendLabels(nil, labels.FromStrings(series.MetricName, "m")), 1)
	e.close(1, 0)
	return [][]byte{AppendV1(nil, &b), AppendV2(nil, &b), e.buf}
}

func TestLabelAgreesWithTheDecoder(t *testing.T) {
	bodies := [][]byte{unusualV2()}
	random := rand.New(rand.NewPCG(5, 6))
	for range 50 {
		v1, v2 := neighbours(random)
		bodies = append(bodies, v1, v2)
	}
	for _, body := range labelSeeds() {
		for i := range body {
			flipped := bytes.Clone(body)
			flipped[i] ^= 1 << random.IntN(8)
			bodies = append(bodies, body[:i+1], flipped)
		}
	}
	for version := 1; version <= 2; version++ {
		compared := 0
		for _, body := range bodies {
			for _, set := range labelSets {
				compared += labelAgrees(t, version, body, set)
			}
		}
		if compared < 100 {
			t.Errorf("version %d: only %d series were compared", version, compared)
		}
	}
}

func TestLabelWritesWhatASenderWould(t *testing.T) {
	for _, set := range labelSets {
		b := scrape(t, 50)
		got, err := new(Decoder).Label(nil, 1, AppendV1(nil, b), set, 1<<30)
		setAll(t, b, set)
		if err != nil || !bytes.Equal(got, AppendV1(nil, b)) {
			t.Errorf("%v: other bytes, so the series are not recognized: %v", set, err)
		}
	}
}

func TestLabelIsBoundedAndAllocatesNothingPerSeries(t *testing.T) {
	b := scrape(t, 1000)
	for i, body := range [][]byte{AppendV1(nil, b), AppendV2(nil, b)} {
		var d Decoder
		buf, err := d.Label(nil, i+1, body, labelSets[0], len(body)+100)
		if !errors.Is(err, ErrTooLarge) || cap(buf) > 0 {
			t.Errorf("version %d: %v, with %d bytes", i+1, err, cap(buf))
		}
		if n := testing.AllocsPerRun(3, func() { buf, err = d.Label(buf, i+1, body, labelSets[0], 1<<30) }); n > 20 || err != nil {
			t.Errorf("version %d: %v allocations, %v", i+1, n, err)
		}
	}
}

func FuzzLabel(f *testing.F) {
	for _, body := range labelSeeds() {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, set := range labelSets {
			labelAgrees(t, 1, body, set)
			labelAgrees(t, 2, body, set)
		}
	})
}
