// Command operator records what the Prometheus Operator makes of fixtures and of random objects.
// The tests of internal/operator compare Varve with that record, so they need not compile the Operator.
//
// Run "go run ." in this folder after a change of the fixtures or of the Operator's version. It is a module
// of its own, because the Operator does not compile with the Prometheus that Varve links.
package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/common/model"
	"sigs.k8s.io/yaml"
)

// record is the content of the golden file.
type record struct {
	// Discoveries has what Prometheus found for each entry of kubernetes_sd_configs, by the entry's text.
	Discoveries map[string][]group
	Cases       []verdict
}

// group is a target group of a discovery.
type group struct {
	Labels  model.LabelSet
	Targets []model.LabelSet
}

// verdict is what the Operator makes of one object.
type verdict struct {
	Kind, Name string
	Object     json.RawMessage
	Refused    string `json:",omitempty"`
	Jobs       []job  `json:",omitempty"`
	RuleFile   string `json:",omitempty"`
}

// job is a scrape job in YAML, and the entry of kubernetes_sd_configs that was taken out of it.
type job struct{ Config, Discovery string }

func main() {
	out := flag.String("out", "../../internal/operator/testdata/oracle.json.zst", "the golden file")
	seed := flag.Uint64("seed", 1, "the seed of the random objects")
	count := flag.Int("count", 1500, "the number of random objects")
	flag.Parse()
	if err := run(*out, *seed, *count); err != nil {
		log.Fatal(err)
	}
}

func run(out string, seed uint64, count int) error {
	objects, err := fixtures()
	if err != nil {
		return err
	}
	dice := dice{rand.New(rand.NewPCG(seed, 0))}
	for i := range count {
		objects = append(objects, dice.object(i))
	}
	var all record
	entries := varveDiscoveries()
	for _, object := range objects {
		v, err := judge(object)
		if err != nil {
			return fmt.Errorf("%s: %w", object, err)
		}
		all.Cases = append(all.Cases, v)
		for _, j := range v.Jobs {
			entries = append(entries, j.Discovery)
		}
	}
	all.Discoveries, err = newCluster().discoverAll(entries)
	if err != nil {
		return err
	}
	return write(out, all)
}

func fixtures() (objects []json.RawMessage, err error) {
	text, err := os.ReadFile("testdata/objects.yaml")
	if err != nil {
		return nil, err
	}
	for document := range strings.SplitSeq(string(text), "\n---\n") {
		object, err := yaml.YAMLToJSONStrict([]byte(document))
		if err != nil {
			return nil, err
		}
		objects = append(objects, object)
	}
	return objects, nil
}

// varveDiscoveries returns the entries that Varve can ask for in this cluster, as its Discovery.YAML writes them.
func varveDiscoveries() (entries []string) {
	for _, role := range []string{"endpointslice", "pod"} {
		places := []string{""}
		for _, namespace := range namespaces {
			places = append(places, fmt.Sprintf(", namespaces: {names: [%q]}", namespace))
		}
		for _, place := range places {
			entries = append(entries, "{role: "+role+place+"}", "{role: "+role+place+", attach_metadata: {node: true}}")
		}
	}
	return entries
}

func write(path string, all record) error {
	var file bytes.Buffer
	packer, err := zstd.NewWriter(&file, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	if err := json.NewEncoder(packer).Encode(all); err != nil {
		return err
	}
	if err := packer.Close(); err != nil {
		return err
	}
	return os.WriteFile(path, file.Bytes(), 0o644)
}
