package placement

import "bytes"

// PrefixSlot returns the slot of all keys that begin with prefix, if the prefix has their whole {tag}.
func PrefixSlot(prefix []byte) (slot Slot, tagged bool) {
	_, rest, _ := bytes.Cut(prefix, []byte{'{'})
	if bytes.IndexByte(rest, '}') <= 0 {
		return 0, false
	}
	return KeySlot(prefix), true
}

// PartsWithPrefix returns the parts that can have keys which begin with prefix.
func PartsWithPrefix(parts []Part, prefix []byte) []Part {
	if slot, tagged := PrefixSlot(prefix); tagged {
		for i := range parts {
			if parts[i].Slots.Has(slot) {
				return parts[i : i+1]
			}
		}
	}
	return parts
}
