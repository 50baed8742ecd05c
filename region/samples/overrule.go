package samples

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/region/residency"
	"github.com/varve-db/varve/tenant"
)

var errNotOverruled = errors.New("nothing is overruled")

// Overruled says to which regions a former writer's samples of a tenant may go.
type Overruled struct {
	Region  string   `json:"region"`
	Tenant  string   `json:"tenant"`
	Regions []string `json:"regions"`
}

// errWithheld returns nil if all writers of a holder's ledger name a reader.
func errWithheld(l residency.Ledger, holder, reader, name string) error {
	objectors := l.Objectors(reader)
	if len(objectors) == 0 {
		return nil
	}
	writer := objectors[0]
	if name == everyone {
		name = "*"
	}
	return fmt.Errorf("%w: %s has samples of %s, which has not named %s. If %[3]s is removed and its samples may go to %[4]s, "+
		"run varve region overrule %[3]s --tenant=%[5]s in %[2]s", region.ErrWithheld,
		holder, terminal.ShellWord(writer), reader, terminal.ShellWord(name))
}

// Overrule serves an operator who answers for the samples of a removed region. This node has to lead the first shard.
func (s *Service) Overrule(request *fasthttp.RequestCtx) (any, *api.Refusal) {
	if s == nil {
		return nil, api.BadRequest("this node is in no region: it has no region.name")
	}
	args := request.QueryArgs()
	const byDefault = "default" // as region.tenants spells it
	o := Overruled{Region: string(args.Peek("region")), Tenant: cmp.Or(string(args.Peek("tenant")), byDefault)}
	name := o.Tenant
	if name == byDefault {
		name = tenant.Default
	}
	if name != everyone && !slices.Contains(s.Named(), name) {
		return nil, api.BadRequest("this region has no tenant %.100q", o.Tenant)
	}
	err := s.refresh(context.Background(), func(n *Sharing, p Policy) (err error) {
		o.Regions, err = n.overrule(s.o.Link.Name(), p.Peers, o.Region, classOf(name))
		return err
	})
	if errors.Is(err, errNotOverruled) {
		return nil, api.BadRequest("%v", err)
	}
	if err != nil {
		return nil, api.Unavailable("repeat the request: %v", err)
	}
	s.o.Log.Warn("removed region overruled", "region", o.Region, "tenant", o.Tenant, "regions", o.Regions)
	return o, nil
}

// overrule has a former writer name the regions that share a class at present, and returns those. So a region that
// comes later needs another decision. Nobody else has the sharing yet.
func (s *Sharing) overrule(own string, peers []string, writer, class string) ([]string, error) {
	ledger := s.ledger(class)
	if writer == own || slices.Contains(peers, writer) {
		return nil, fmt.Errorf("%w: %s is not removed: change region.tenants there, or remove it from region.peers", errNotOverruled, writer)
	}
	if !ledger.Has(writer) {
		return nil, fmt.Errorf("%w: the tenant has no samples of %.100q here: varve region status has the command", errNotOverruled, writer)
	}
	standings := lookUp(s.Classes, class)
	regions := append(slices.DeleteFunc(slices.Clone(peers), func(peer string) bool { return !standings[peer].Admitted }), own)
	slices.Sort(regions)
	s.Classes[class] = standings
	s.Ledgers[class] = ledger.Declare(writer, slices.Concat(ledger[writer].Regions, regions), 0)
	return regions, nil
}
