package shardtest

import (
	"net/http"

	"github.com/varve-db/varve/tenant"
)

const storyLayout = commands + "layout?tenant=" + tenant.Default + "&layout="

func (s *story) makeWhole() { s.insistOn(http.MethodPost, storyLayout+"whole", "") }

func (s *story) splitByGroup() { s.insistOn(http.MethodPost, storyLayout+"split&by=g", "") }

// splitTenant splits a whole tenant. Otherwise it changes the layout of new tenants, which must move nothing.
func (s *story) splitTenant() {
	path := storyLayout + oneOf(s.random, "split", "split&by=g", "split&by=g,i")
	s.follow()
	if !s.known.Layout(tenant.Default).Whole {
		path = commands + "layout?new_tenants=true&layout=whole"
	}
	s.insistOn(http.MethodPost, path, "")
	s.follow()
}
