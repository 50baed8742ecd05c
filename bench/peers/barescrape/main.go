// Barescrape fetches and unpacks gzipped pages, and neither reads nor stores a sample.
// Its CPU time is a lower bound for a scraper that uses Go's HTTP client.
//
//	barescrape INTERVAL URL...
package main

import (
	"bytes"
	"fmt"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"time"

	"github.com/varve-db/varve/internal/inflate"
)

const pageBytesMax = 64 << 20

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: barescrape INTERVAL URL...")
	}
	interval, err := time.ParseDuration(os.Args[1])
	if err != nil || interval <= 0 {
		log.Fatalf("%q is no interval", os.Args[1])
	}
	failed := make(chan error)
	for _, url := range os.Args[2:] {
		go func() { failed <- scrape(url, interval) }()
	}
	log.Fatal(<-failed)
}

// scrape returns only with an error.
func scrape(url string, interval time.Duration) error {
	client := http.Client{Transport: &http.Transport{DisableCompression: true}}
	var packed bytes.Buffer
	var page []byte
	time.Sleep(rand.N(interval)) // Servers spread their targets too.
	for ticks := time.Tick(interval); ; <-ticks {
		response, err := client.Get(url)
		if err != nil {
			return err
		}
		packed.Reset()
		_, err = packed.ReadFrom(response.Body)
		response.Body.Close()
		if err != nil {
			return err
		}
		var ok bool
		page, ok = inflate.Gzip(page[:0], packed.Bytes(), pageBytesMax)
		if !ok {
			return fmt.Errorf("%s has sent no page in gzip", url)
		}
	}
}
