package demo

import (
	_ "embed" // for the dashboard and the rules
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"
)

// Dashboard is the name of the demo's dashboard. The web UI's banner links to it.
const Dashboard = "Shop"

var (
	//go:embed dashboard.json
	dashboard []byte
	//go:embed rules.yml
	rules []byte
)

var (
	customers = []struct{ name, city string }{
		{"ada", "London"}, {"bruno", "Lisbon"}, {"chen", "Singapore"}, {"dara", "Dublin"}, {"emeka", "Lagos"}, {"freya", "Oslo"},
	}
	products = []struct {
		name  string
		price float64
	}{{"kettle", 39.5}, {"teapot", 24}, {"mug", 8.5}, {"grinder", 62}, {"scale", 19.75}}
)

// contents returns the requests that store everything but samples.
func contents(start time.Time, random *rand.Rand) []request {
	all := []request{
		{http.MethodPost, "/config/v1/rules/demo", rules},
		{http.MethodPut, "/api/v1/views/" + Dashboard, dashboard},
		{http.MethodPost, "/kv/docs/shop.orders", orders(start, random)},
		{http.MethodPost, "/kv/docs/shop.orders/_indexes", []byte(`{"key":{"status":1,"placed":-1}}`)},
		putKey("config/currency", "EUR"),
		putKey("config/canary", fmt.Sprintf(`{"version":%q,"hosts":[%q]}`, canary.version, canary.host)),
		putKey("banner", "Free shipping until Sunday"),
	}
	for _, c := range customers {
		cart := fmt.Sprintf(`{"items":[{"product":%q,"quantity":1}]}`, pick(random, products).name)
		all = append(all, putKey("carts/"+c.name+"?ttl=24h", cart))
	}
	for _, p := range products {
		product := fmt.Appendf(nil, `{"_id":%q,"price":%g,"stock":%d}`, p.name, p.price, random.IntN(200))
		all = append(all, request{http.MethodPost, "/kv/docs/shop.products", product})
	}
	return all
}

func putKey(key, value string) request {
	return request{http.MethodPut, "/kv/v1/shop/" + key, []byte(value)}
}

// orders returns a JSON array of documents that spans the history.
func orders(start time.Time, random *rand.Rand) []byte {
	const count, firstID = 200, 1001
	const format = `{"_id":%d,"placed":{"$date":%q},"status":%q,"customer":{"name":%q,"city":%q},"product":%q,"quantity":%d,"total":%g}`
	documents := make([]string, count)
	for i := range documents {
		placed := start.Add(time.Duration(i-count) * history / count).UTC().Format(time.RFC3339)
		status := pick(random, []string{"open", "paid", "paid", "shipped"})
		c, p, quantity := pick(random, customers), pick(random, products), 1+random.IntN(3)
		documents[i] = fmt.Sprintf(format, firstID+i, placed, status, c.name, c.city, p.name, quantity, p.price*float64(quantity))
	}
	return []byte("[" + strings.Join(documents, ",") + "]")
}

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }
