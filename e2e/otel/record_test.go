//go:build e2e && linux

package otel

import (
	"archive/tar"
	"bytes"
	"flag"
	"fmt"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/varve-db/varve/e2e/otel/recorded"
)

var record = flag.Bool("record", false, "renew the recordings; record.sh sets it")

func TestRecord(t *testing.T) {
	if !*record {
		t.Skip("record.sh runs it")
	}
	tap := newTap(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/x-protobuf")
	}))
	senders := map[recorded.Recording][]string{
		recorded.Hosts:     {"web-1", "web-2", "db-1"},
		recorded.Processes: {"shop-1"},
		recorded.Services:  {"storefront-1", "checkout-1", "checkout-2", "inventory-1"},
		recorded.Spans:     {"spans"},
	}
	fleet := newFleet(t, tap.url)
	fleet.named = true
	for _, host := range senders[recorded.Hosts] {
		fleet.startHost(host, "optional.yaml")
	}
	fleet.startShop()
	fleet.startHost("shop-1", "optional.yaml", "processes.yaml")
	time.Sleep(2 * exportInterval) // The hosts' recordings are to last five minutes.
	fleet.shop(recorded.Rounds, func(int) {})

	sent := tap.sent()
	for recording, names := range senders {
		others := func(request recorded.Request) bool { return !slices.Contains(names, request.Sender) }
		must(t, os.WriteFile("recorded/testdata/"+string(recording)+".tar.zst", pack(t, slices.DeleteFunc(slices.Clone(sent), others)), 0o644))
	}
	must(t, os.WriteFile(collectorCopy, []byte(recipe(t, collectorRecipe)), 0o644))
	must(t, os.WriteFile(sdkCopy, []byte(recipe(t, sdkRecipe)), 0o644))
}

func pack(t *testing.T, requests []recorded.Request) []byte {
	var plain bytes.Buffer
	archive := tar.NewWriter(&plain)
	for i, request := range requests {
		name := fmt.Sprintf("%s/%03d%s", request.Sender, i, request.Format.Extension())
		must(t, archive.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(request.Body))}))
		_, err := archive.Write(request.Body)
		must(t, err)
	}
	must(t, archive.Close())
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	must(t, err)
	return encoder.EncodeAll(plain.Bytes(), nil)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
