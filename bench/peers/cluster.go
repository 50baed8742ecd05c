package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varve-db/varve/bench"
)

// replicas is how many nodes a shard has.
const replicas = 3

var errCluster = errors.New("a cluster accepts only the made-up loads, captures and the plain data sets")

// clusterOf returns a server of several nodes on this machine, whose use is added up. Those of the first
// shard found the cluster, and the others begin as spares.
func clusterOf(one server, name string, nodes int, follower bool) server {
	one.name = name
	one.nodes = nodes
	one.follower = follower
	return one
}

// shardsByPod returns shards of one node each, with the layout for Kubernetes.
func shardsByPod(one server) server {
	one.splitBy = "namespace,pod"
	return clusterOf(one, one.name+"-by-pod", layoutShards, false)
}

// shardNodes returns how many nodes each shard of a cluster has.
func (s server) shardNodes() int {
	if s.splitBy != "" {
		return 1
	}
	return replicas
}

func (s server) isCluster() bool { return s.nodes > 0 }

// launchNodes starts the processes of a server. The nodes of a cluster have one port at different
// loopback addresses.
func launchNodes(s server, dir, address string) (first *process, err error) {
	if !s.isCluster() {
		return launch(s, address, s.args(dir, address))
	}
	_, port, _ := net.SplitHostPort(address)
	at := func(n int) string { return fmt.Sprintf("127.0.0.%d:%s", n, port) }
	founders := []string{at(101), at(102), at(103)}[:s.shardNodes()]
	for i := range s.nodes {
		args := append(s.args(filepath.Join(dir, strconv.Itoa(i)), at(1+i)),
			"--cluster.join="+strings.Join(founders, ","), "--cluster.listen="+at(101+i), fmt.Sprint("--cluster.name=node-", i))
		if i >= len(founders) {
			args = append(args, "--cluster.spare")
		}
		p, err := launch(s, at(1+i), args)
		switch {
		case err != nil && first != nil:
			first.kill()
			return nil, err
		case err != nil:
			return nil, err
		case first == nil:
			first = p
		default:
			first.beside = append(first.beside, p)
		}
	}
	return first, nil
}

// clusterStatus is what is needed of /api/v1/status/cluster.
type clusterStatus struct {
	Data struct {
		Nodes []struct {
			Name, Role string
			Leads      []string
		}
		Sharding struct {
			Spares []struct{}
			Shards []struct{ Slots, Held, Erasing int }
		}
	}
}

// form takes one step towards a cluster in which all nodes vote and no history moves. It returns what
// is missing. Else it makes p the node that gets the requests.
func (p *process) form(ctx context.Context, s server) error {
	nodes, entry, size := p.all(), 0, s.shardNodes()
	for first := 0; first < s.nodes; first += size {
		var status clusterStatus
		if err := send(ctx, http.MethodGet, nodes[first].base+"/api/v1/status/cluster", &status); err != nil {
			return err
		}
		sharding := status.Data.Sharding
		sparesReady := s.nodes > size && len(sharding.Spares) == s.nodes-size
		if first == 0 && sparesReady && len(sharding.Shards) < 2 {
			if err := p.grow(ctx, s); err != nil {
				fmt.Fprintln(os.Stderr, "peers: grow is tried again:", err)
				time.Sleep(time.Second)
			}
			return errors.New("the cluster has yet to grow")
		}
		if s.nodes > size && len(sharding.Shards) < s.nodes/size {
			return errors.New("shards are missing")
		}
		for i, shard := range sharding.Shards {
			if shard.Slots == 0 || shard.Held+shard.Erasing > 0 {
				return fmt.Errorf("shard %d has %+v", i+1, shard)
			}
		}
		voters, leaders := 0, 0
		for _, n := range status.Data.Nodes {
			leads := slices.Contains(n.Leads, "samples")
			if n.Role == "voter" {
				voters++
			}
			if leads {
				leaders++
			}
			if first == 0 && leads != s.follower {
				entry, _ = strconv.Atoi(strings.TrimPrefix(n.Name, "node-"))
			}
		}
		if voters < size || leaders != 1 {
			return fmt.Errorf("the shard of node-%d has %d voters and %d leaders", first, voters, leaders)
		}
	}
	for _, n := range nodes {
		if !ready(ctx, n.base+s.readyPath) {
			return fmt.Errorf("%s is not ready", n.base)
		}
	}
	*p, *nodes[entry] = *nodes[entry], *p
	p.beside, nodes[entry].beside = nodes[entry].beside, p.beside
	return nil
}

// grow chooses the server's layout, and forms shards of all spares.
func (p *process) grow(ctx context.Context, s server) error {
	admin := p.base + "/api/v1/admin/cluster/"
	if s.splitBy != "" {
		if err := send(ctx, http.MethodPost, admin+"layout?tenant=anonymous&layout=split&by="+s.splitBy, nil); err != nil {
			return err
		}
	}
	return send(ctx, http.MethodPost, admin+"grow?replicas="+strconv.Itoa(s.shardNodes()), nil)
}

// all returns the processes of the server.
func (p *process) all() []*process { return append([]*process{p}, p.beside...) }

// addUp returns the sum of a figure over the processes of the server.
func addUp[T time.Duration | int64](p *process, read func(pid int) (T, error)) (sum T, err error) {
	for _, one := range p.all() {
		n, err := read(one.pid())
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

func cpuOnceQuiet(pid int) (time.Duration, error) { return bench.CPUTimeOnceQuiet(pid, quietLimit) }

// flushAll flushes each process, and returns the folder in which the data is then.
func (p *process) flushAll(ctx context.Context, s server, dir string) (data string, err error) {
	for _, one := range p.all() {
		data, err = s.flush(ctx, one.base, dir)
		// Restarted nodes have new ports, and take some seconds to learn that of their leader.
		for try := 0; err != nil && s.isCluster() && try < 10; try++ {
			time.Sleep(time.Second)
			data, err = s.flush(ctx, one.base, dir)
		}
		if err != nil {
			return "", err
		}
	}
	return data, nil
}

var callBytesLine = regexp.MustCompile(`(?m)^varve_shard_call_(?:sent|received)_bytes_total (\S+)`)

// callBytes returns the bytes of the calls to shards that the asked node has made so far.
func (s *running) callBytes(ctx context.Context) (sum float64, err error) {
	if s.nodes <= replicas {
		return 0, nil
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.process.base+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	lines := callBytesLine.FindAllSubmatch(text, -1)
	if err != nil || len(lines) != 2 {
		return 0, errors.Join(errors.New("the metrics lack the bytes of calls"), err)
	}
	for _, line := range lines {
		n, err := strconv.ParseFloat(string(line[1]), 64)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// clusterTable sets the CPU time of each cluster against that of each other server.
func clusterTable(r setReport, servers []server) string {
	var b strings.Builder
	for _, s := range servers {
		if !s.isCluster() || !strings.HasPrefix(s.name, "varve") {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(servers), func(other server) bool { return other.name == s.name })
		fmt.Fprintf(&b, "| %s | Varve's data | CPU time, ms |", s.name)
		for _, other := range others {
			fmt.Fprintf(&b, " times %s |", other.name)
		}
		b.WriteString(" between shards, kB | answer |\n|---|---|" + strings.Repeat("---:|", 2+len(others)) + "---|\n")
		for _, o := range r.Outcomes {
			own := o.of(s.name)
			fmt.Fprintf(&b, "| %s | %s | %s |", o.Title, o.State, millis(own.CPU))
			for _, other := range others {
				fmt.Fprintf(&b, " %s |", per(own.CPU, o.of(other.name).CPU, "%.2f"))
			}
			fmt.Fprintf(&b, " %s | %s |\n", per(own.callBytes/1000, float64(len(own.Millis)), "%.1f"), own.Answer)
		}
		b.WriteByte('\n')
	}
	return b.String()
}
