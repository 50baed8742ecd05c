package config

// Hot has the settings for hot keys.
type Hot struct {
	CacheBytes AutoSize
}

func (h *Hot) settings() []Setting {
	return []Setting{
		{Name: "kv.hot-cache-bytes", Default: "auto", Help: "Memory for caching recently read keys on disk; auto is 1/10 of storage.memory, at most 2GiB. 0 keeps none.",
			value: autoSizeValue{&h.CacheBytes}},
	}
}

func (h *Hot) validate(*Config) error {
	return check(h.CacheBytes.Auto || h.CacheBytes.Bytes <= 16<<30, "kv.hot-cache-bytes is %s: use at most 16GiB, or auto", FormatSize(h.CacheBytes.Bytes))
}

// Cache returns the bytes of the cache on a node with so much memory.
func (h Hot) Cache(node uint64) int64 {
	if h.CacheBytes.Auto {
		return int64(min(node/10, 2<<30))
	}
	return int64(h.CacheBytes.Bytes)
}
