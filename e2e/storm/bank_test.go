//go:build e2e

package storm

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"
)

// branches are the keyspaces of the bank. placements says where they lie.
var branches = []string{"bank-split", "bank-first", "bank-second"}

const accountsPerBranch, openingBalance = 4, 1000

type account struct{ space, key string }

func accounts() (all []account) {
	for _, space := range branches {
		for i := range accountsPerBranch {
			all = append(all, account{space, strconv.Itoa(i)})
		}
	}
	return all
}

// transferOf returns what a numbered transfer does.
func transferOf(id int) (from, to account, amount int) {
	dice, all := rand.New(rand.NewPCG(uint64(id), 1)), accounts()
	order := dice.Perm(len(all))
	return all[order[0]], all[order[1]], 1 + dice.IntN(100)
}

func balancesAfter(transfers []int) map[account]int {
	balances := map[account]int{}
	for _, a := range accounts() {
		balances[a] = openingBalance
	}
	for _, id := range transfers {
		from, to, amount := transferOf(id)
		balances[from] -= amount
		balances[to] += amount
	}
	return balances
}

// step is an operation of a transaction.
type step map[string]string

type stepResult struct {
	ETag, Value string
	Rows        []row
}

// transact returns no results if a condition fails.
func (n *node) transact(ctx context.Context, steps ...step) ([]stepResult, error) {
	body, err := json.Marshal(map[string]any{"operations": steps})
	if err != nil {
		return nil, err
	}
	r, err := n.call(ctx, http.MethodPost, "/kv/txn", string(body))
	if r.status == http.StatusPreconditionFailed {
		return nil, nil
	}
	var answer struct{ Results []stepResult }
	if err == nil && (json.Unmarshal([]byte(r.body), &answer) != nil || len(answer.Results) != len(steps)) {
		return nil, wrongf("%s gets %.300s", body, r.body)
	}
	return answer.Results, err
}

// bankDoor moves money between accounts. Each transfer also writes a numbered receipt, which the ledger judges.
// The sum never changes.
func bankDoor(s *storm) *door {
	d := numberedDoor("bank", 300*time.Millisecond, shelf{put: transfer, list: listKeys("receipts", "")})
	d.prepare = func(ctx context.Context, n *node) error {
		var puts []step
		for _, a := range accounts() {
			puts = append(puts, step{"op": "put", "space": a.space, "key": a.key, "value": strconv.Itoa(openingBalance)})
		}
		_, err := n.transact(ctx, puts...)
		return err
	}
	readReceipts := d.read
	d.read = func(ctx context.Context, n *node) error {
		if _, err := audit(ctx, n); err != nil {
			return err
		}
		return readReceipts(ctx, n)
	}
	figures := d.judge
	d.judge = func() string {
		s.expectReconciled(s.nodes[0])
		return figures()
	}
	return d
}

// transfer starts again while other transfers come between its reads and its writes.
func transfer(ctx context.Context, n *node, id int) error {
	from, to, amount := transferOf(id)
	for {
		read, err := n.transact(ctx, step{"op": "get", "space": from.space, "key": from.key}, step{"op": "get", "space": to.space, "key": to.key})
		if err != nil {
			return fmt.Errorf("%w: %w", errRefused, err)
		}
		puts := []step{{"op": "put", "space": "receipts", "key": keyOf(id), "value": content(id, smallSize)}}
		for i, a := range []account{from, to} {
			has, err := strconv.Atoi(read[i].Value)
			if err != nil {
				return wrongf("account %v has %q", a, read[i].Value)
			}
			value := strconv.Itoa(has + amount*(2*i-1))
			puts = append(puts, step{"op": "put", "space": a.space, "key": a.key, "value": value, "if_match": read[i].ETag})
		}
		if done, err := n.transact(ctx, puts...); err != nil || done != nil {
			return err
		}
	}
}

// audit reads all balances at one moment, and checks their sum.
func audit(ctx context.Context, n *node) (map[account]int, error) {
	var scans []step
	for _, space := range branches {
		scans = append(scans, step{"op": "scan", "space": space, "prefix": ""})
	}
	results, err := n.transact(ctx, scans...)
	if err != nil {
		return nil, err
	}
	balances := map[account]int{}
	sum := 0
	for i, result := range results {
		for _, r := range result.Rows {
			has, _ := strconv.Atoi(r.Value) // the sum shows it
			balances[account{branches[i], r.Key}] = has
			sum += has
		}
	}
	if len(balances) != len(accounts()) || sum != len(balances)*openingBalance {
		return nil, wrongf("the bank has %d: %v", sum, balances)
	}
	return balances, nil
}

// expectReconciled checks that the receipts explain each balance. It needs a bank without transfers under way.
func (s *storm) expectReconciled(n *node) {
	s.expect("the receipts explain the balances at "+n.Name, patience/3, func() error {
		balances, err := audit(s.t.Context(), n)
		if err != nil {
			return err
		}
		receipts, err := n.rows(s.t.Context(), "receipts", "")
		if err != nil {
			return err
		}
		var ids []int
		for _, r := range receipts {
			id, err := pair(r.Key, r.Value)
			if err != nil {
				return err
			}
			ids = append(ids, id)
		}
		if want := balancesAfter(ids); !maps.Equal(balances, want) {
			return wrongf("%d receipts give %v, but the bank has %v", len(receipts), want, balances)
		}
		s.notef("  %d receipts explain the balances", len(receipts))
		return nil
	})
}
