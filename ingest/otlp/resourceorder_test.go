package otlp

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varve-db/varve/series"
)

// resourceAttribute returns a field of a Resource message.
func resourceAttribute(key, value string) []byte {
	return bytesField(1, bytesField(1, []byte(key)), bytesField(2, bytesField(1, []byte(value))))
}

// resourceWith returns a request of one resource with these fields, and a counter with so many points.
func resourceWith(points int, fields ...[]byte) []byte {
	var attributes [][]byte
	for i := range points {
		attributes = append(attributes, attributeField(fmt.Sprint(i)))
	}
	return bytesField(1, bytesField(1, fields...), scopeWith("s", temporalityCumulative, attributes...))
}

// podExport returns an export of pods with 17 attributes and 15 points. random, if set, shuffles 14 of the attributes.
func podExport(pods int, random *rand.Rand) (body []byte) {
	for pod := range pods {
		var fields [][]byte
		for _, key := range []string{
			"k8s.pod.uid", "k8s.pod.name", "k8s.namespace.name", "k8s.node.name", "k8s.deployment.name", "k8s.replicaset.name",
			"k8s.replicaset.uid", "k8s.pod.start_time", "k8s.cluster.uid", "k8s.container.name", "container.image.name",
			"container.image.tag", "container.id", "service.name", "service.namespace", "service.version", "service.instance.id",
		} {
			fields = append(fields, resourceAttribute(key, fmt.Sprintf("checkout-7d9c8b6f5d-%05d", pod)))
		}
		if added := fields[3:]; random != nil {
			random.Shuffle(len(added), func(i, j int) { added[i], added[j] = added[j], added[i] })
		}
		body = append(body, resourceWith(15, fields...)...)
	}
	return body
}

func TestAPodIsKnownInAnyOrderOfItsAttributes(t *testing.T) {
	const pods = 10
	random := rand.New(rand.NewPCG(1, 2))
	o, stored := Options{SeparateResources: true, Resources: NewResources(nil)}, newSeriesStore()
	for export := range 10 {
		batch := stored.batch(0)
		if err := NewDecoder(o).Decode(batch, podExport(pods, random)); err != nil {
			t.Fatal(err)
		}
		if kept, _ := o.Resources.cache.Size(); kept != pods || export > 0 && batch.General > 0 {
			t.Fatalf("export %d: %d resources are kept, and %d samples took the general path", export, kept, batch.General)
		}
		stored.add(0, batch)
	}
}

// Keys repeat, differ only before their translation, or cannot be translated. Then the order decides.
func TestShuffledResourcesDecodeAsTheGeneralPath(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	choice := [][]byte{
		resourceAttribute(serviceName, "a"), resourceAttribute(serviceName, "b"), resourceAttribute(serviceInstance, "i"),
		resourceAttribute("a.b", "1"), resourceAttribute("a.b", "2"), resourceAttribute("a_b", "3"), resourceAttribute("a-b", ""),
		resourceAttribute("job", "j"), resourceAttribute("", "x"), resourceAttribute("..", "y"), resourceAttribute("zone", "z"),
		{2<<3 | wireVarint, 1}, {1<<3 | wireBytes, 0},
	}
	for _, o := range []Options{{}, {SeparateResources: true}, {PromoteAll: true}, {KeepIdentifying: true}} {
		fast, general, stored := NewDecoder(o), NewDecoder(o), newSeriesStore()
		general.generalOnly = true
		for range 150 {
			var fields [][]byte
			for range 2 + random.IntN(4) {
				fields = append(fields, choice[random.IntN(len(choice))])
			}
			for range 4 {
				random.Shuffle(len(fields), func(i, j int) { fields[i], fields[j] = fields[j], fields[i] })
				batch, body := stored.batch(0), resourceWith(1, fields...)
				got, want := decodeAndDescribe(fast, batch, body, nil), decodeAndDescribe(general, new(series.Batch), body, nil)
				if got.text != want.text {
					t.Fatalf("%q: got\n%s\nwant\n%s", fields, got.text, want.text)
				}
				stored.add(0, batch)
			}
		}
	}
}

func TestEqualHashesDoNotMakeFieldsTheSame(t *testing.T) {
	a, b, c := resourceAttribute("k", "a"), resourceAttribute("l", "b"), resourceAttribute("l", "c")
	colliding := func(fields [][]byte) ([]byte, []hashedField) {
		message := slices.Concat(fields...)
		_, list := hashFields(message, nil)
		for i := range list {
			list[i].hash = 0
		}
		return message, list
	}
	for _, pair := range [][2][][]byte{{{a, b}, {a, c}}, {{a, b}, {a, a}}, {{a, a}, {a, b}}, {{a}, {a, b}}, {{a, b}, {a}}} {
		message, list := colliding(pair[0])
		if other, others := colliding(pair[1]); sameFields(message, list, other, others) {
			t.Errorf("%q counts as %q", pair[1], pair[0])
		}
	}
}

// BenchmarkPodAttributes decodes exports of 1,500 pods, whose attributes come in a fixed or a changing order.
func BenchmarkPodAttributes(b *testing.B) {
	for name, random := range map[string]*rand.Rand{"fixed": nil, "changing": rand.New(rand.NewPCG(1, 2))} {
		b.Run(name, func(b *testing.B) {
			var exports [16][]byte
			for i := range exports {
				exports[i] = podExport(1500, random)
			}
			d, stored := NewDecoder(Options{SeparateResources: true}), newSeriesStore()
			sent, samples := 0, 0
			send := func() {
				batch := stored.batch(0)
				if err := d.Decode(batch, exports[sent%len(exports)]); err != nil {
					b.Fatal(err)
				}
				sent, samples = sent+1, samplesIn(batch)
				stored.add(0, batch)
			}
			for range 3 {
				send()
			}
			began := processorTime(b)
			for b.Loop() {
				send()
			}
			b.ReportMetric(float64(processorTime(b)-began)/float64(b.N*samples), "cpu-ns/sample")
		})
	}
}
