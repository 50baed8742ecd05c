package documents

import (
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

func TestReadsEndWhenTheirClientLeavesAndWritesGoOn(t *testing.T) {
	var left atomic.Bool
	d := openDoor(t, Options{Watch: func(_ net.Conn, gone func()) func() {
		if left.Load() {
			gone()
		}
		return func() {}
	}})
	d.do(http.StatusOK, "POST", "/c/_import", strings.Repeat(`{"n":1}`+"\n", 3000))
	left.Store(true)
	const filter = `{"filter":{"n":2}}`
	for path, body := range map[string]string{
		"_find": filter, "_count": filter, "_explain": filter, "_export": filter, "_distinct": `{"field":"n"}`,
		"_aggregate": `[{"$group":{"_id":"$n"}}]`,
	} {
		d.do(http.StatusServiceUnavailable, "POST", "/c/"+path, body)
	}
	d.do(http.StatusServiceUnavailable, "GET", "/c/_verify", "")
	d.do(http.StatusOK, "POST", "/c/_delete", `{"filter":{"n":1}}`)
}
