package transfer

import (
	"cmp"
	"io"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

// pipeSendsEvery bounds how long the samples of a pipe wait for a full request, once the import has ceased to be short.
const pipeSendsEvery = time.Second

// pacedPipe sends the decoded samples while a Read waits for the producer. Send never outlasts that Read.
type pacedPipe struct {
	in   io.Reader
	send func() error
	due  time.Time
}

func (l lines) paced(in io.Reader, pack *packer, b *series.Batch) io.Reader {
	return &pacedPipe{in: in, due: time.Now().Add(gap.ShortImport), send: func() error {
		if l.open == nil || !l.open() {
			if err := moveOn(pack, b); err != nil {
				return err
			}
		}
		return pack.flush()
	}}
}

// Read implements io.Reader.
func (p *pacedPipe) Read(into []byte) (int, error) {
	sent := make(chan error, 1)
	timer := time.AfterFunc(time.Until(p.due), func() {
		p.due = time.Now().Add(pipeSendsEvery)
		sent <- p.send()
	})
	n, err := p.in.Read(into)
	if !timer.Stop() {
		err = cmp.Or(<-sent, err)
	}
	return n, err
}
