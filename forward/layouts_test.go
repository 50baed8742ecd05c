package forward

import (
	"net/url"
	"testing"

	common "github.com/prometheus/common/config"
	"github.com/prometheus/prometheus/config"

	"github.com/varve-db/varve/cluster/placement"
)

func TestOlderSamplesOfASplitTenantGoFirst(t *testing.T) {
	s := &sender{unstored: 1}
	s.config = &config.RemoteWriteConfig{URL: &common.URL{URL: &url.URL{Scheme: "http"}}}
	m := placement.Initial()
	for i, layouts := range []placement.Layouts{{}, {Version: 1}, {Version: 2, Rehashed: 2}} {
		m.Revision++
		m.Layouts = layouts
		s.passMap(m.Encode())
		if want := i != 1; s.row.Map.Waits != want {
			t.Errorf("%+v: the sender waits: %t, want %t", layouts, s.row.Map.Waits, want)
		}
	}
}
