package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/prometheus/common/config"
)

// Chain returns all certificates of a chain in PEM, because each of them must be valid.
func Chain(setting, file string, text []byte) (all []Use) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil { // The file may have the key too.
			all = append(all, Use{setting, file, c})
		}
	}
	return all
}

// Authorities returns the CA of a bundle in PEM that ends last. Bundles often keep CAs that nothing needs any more.
func Authorities(setting, file string, text []byte) []Use {
	return lastToEnd(Chain(setting, file, text))
}

func lastToEnd(all []Use) []Use {
	if len(all) == 0 {
		return nil
	}
	return []Use{slices.MaxFunc(all, func(a, b Use) int { return a.Certificate.NotAfter.Compare(b.Certificate.NotAfter) })}
}

// Port is the port of a cluster or a region.
type Port interface {
	// Certificates returns the node's chain and its CAs in PEM, as they are in force.
	Certificates() (chain, authorities []byte)
}

// OfPort returns the chain of a port, and the CA that has issued it.
func OfPort(section, certFile, caFile string, p Port) []Use {
	chainText, authorities := p.Certificates()
	chain := Chain(section+".cert-file", certFile, chainText)
	issuers := slices.DeleteFunc(Chain(section+".ca-file", caFile, authorities), func(ca Use) bool {
		return !slices.ContainsFunc(chain, func(u Use) bool { return bytes.Equal(u.Certificate.RawIssuer, ca.Certificate.RawSubject) })
	})
	return append(chain, lastToEnd(issuers)...)
}

// OfClients returns the certificates of each tls_config within a parsed section. Prometheus has that setting in dozens
// of types, for discoveries, receivers and OAuth 2, so they are found by reflection.
func OfClients(section string, parsed any) (all []Use) {
	seen := map[[3]string]bool{} // Many jobs share their files.
	eachTLS(reflect.ValueOf(parsed), depthMax, func(tls reflect.Value) {
		for field, parse := range map[string]func(string, string, []byte) []Use{"Cert": Chain, "CA": Authorities} {
			inline := tls.FieldByName(field).String()
			file := tls.FieldByName(field + "File").String()
			name := [3]string{field, inline, file}
			if seen[name] {
				continue
			}
			seen[name] = true
			setting := section + " tls_config." + strings.ToLower(field)
			if file == "" {
				all = append(all, parse(setting, "", []byte(inline))...)
			} else if text, err := os.ReadFile(file); err == nil { // The client reports a file that it cannot read.
				all = append(all, parse(setting+"_file", file, text)...)
			}
		}
	})
	return all
}

// depthMax ends the search in a type that refers to itself. A tls_config lies about 15 steps deep.
const depthMax = 24

func eachTLS(v reflect.Value, depth int, visit func(reflect.Value)) {
	switch kind := v.Kind(); {
	case depth == 0:
	case kind == reflect.Pointer, kind == reflect.Interface:
		eachTLS(v.Elem(), depth-1, visit)
	case kind == reflect.Slice:
		for i := range v.Len() {
			eachTLS(v.Index(i), depth-1, visit)
		}
	case kind != reflect.Struct:
	case v.Type() == reflect.TypeFor[config.TLSConfig]():
		visit(v)
	default:
		// Varve's types only wrap what was parsed. A library's field without a tag is state, which may change meanwhile.
		wrapper := strings.HasPrefix(v.Type().PkgPath(), "github.com/varve-db/")
		for i := range v.NumField() {
			if wrapper || v.Type().Field(i).Tag.Get("yaml") != "" {
				eachTLS(v.Field(i), depth-1, visit)
			}
		}
	}
}
