package remotewrite

import "github.com/varve-db/varve/series"

// DecodeV1 decodes body, a prometheus.WriteRequest, into dst, which should be
// empty. Series that break rules are counted in dst.Refused.
func DecodeV1(dst *series.Batch, body []byte, rules series.LabelRules) error {
	var d Decoder
	return d.V1(dst, body, rules)
}

// DecodeV2 decodes body, an io.prometheus.write.v2.Request, into dst, which
// should be empty. Series that break rules are counted in dst.Refused.
func DecodeV2(dst *series.Batch, body []byte, rules series.LabelRules) error {
	var d Decoder
	return d.V2(dst, body, rules)
}
