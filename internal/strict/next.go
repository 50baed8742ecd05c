package strict

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"net/url"
	"slices"
)

// A token is ~ and then, in base64 for URLs, the key followed by its CRC-32. The checksum
// tells it from a key that begins with ~.
const tokenMark = "~"

// Next returns the next of a page that ends with key. It has only characters that URL encoding
// leaves alone, so a client may paste it or encode it. It is the key itself if that allows.
func Next(key []byte) string {
	if text := string(key); url.QueryEscape(text) == text && !bytes.HasPrefix(key, []byte(tokenMark)) {
		return text
	}
	sealed := binary.BigEndian.AppendUint32(slices.Clip(key), crc32.ChecksumIEEE(key))
	return tokenMark + base64.RawURLEncoding.EncodeToString(sealed)
}

// After returns the key that the decoded parameter after names: it is a result of Next, or a key.
func After(parameter []byte) []byte {
	text, marked := bytes.CutPrefix(parameter, []byte(tokenMark))
	if !marked {
		return parameter
	}
	sealed, err := base64.RawURLEncoding.AppendDecode(nil, text)
	end := len(sealed) - crc32.Size
	if err != nil || end < 1 || binary.BigEndian.Uint32(sealed[end:]) != crc32.ChecksumIEEE(sealed[:end]) {
		return parameter
	}
	return sealed[:end:end]
}
