// Package lifetest tests whole nodes. TestLife lives through years of a database on virtual time,
// beside a model that keeps every sample. After each step, every way of reading has to give
// the model's answer for what the policies promise to keep, or name what it lacks.
//
//	VARVE_LIFE_SEEDS=1000 go test -timeout 2h ./server/lifetest   so many seeds, from VARVE_SEED or 1
//	VARVE_SEED=17 go test -v ./server/lifetest                    one seed, with its steps
//
// A seed fixes the steps. It does not fix the order in which the nodes' goroutines run.
//
// Beside it, failover_test.go lets leaders fail, stop and refuse connections on virtual time.
//
// Above: nobody. Below: whole nodes, through their settings, their HTTP API and the
// functions behind their commands.
// Concurrency: one life runs at a time.
// Read model_test.go first, then life_test.go, steps_test.go and queries_test.go.
package lifetest
