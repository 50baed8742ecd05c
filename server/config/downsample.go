package config

import (
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/tsdb/block"
)

// Downsample says of what windows are made.
type Downsample struct {
	Widths [2]time.Duration // zeros at the end
}

// List returns the widths.
func (d Downsample) List() (widths []time.Duration) {
	for _, width := range d.Widths {
		if width > 0 {
			widths = append(widths, width)
		}
	}
	return widths
}

func (d *Downsample) settings() []Setting {
	return []Setting{
		{Name: widthsSetting, Default: "none", Help: "Downsampling resolutions: 5m, 1h, or other multiples of 5m that divide a day. A partition is downsampled once its time range has passed. Downsampled data is small, and can have a longer retention. none disables downsampling. If it is not set, a data directory keeps the resolutions that it had.",
			value: widthsValue{d}},
	}
}

func (d *Downsample) validate(c *Config) error {
	for _, width := range d.List() {
		_, known := block.ResolutionOf(width)
		if err := check(known && c.Storage.PartitionWidth%width == 0,
			"downsample.widths has %s: use 5m, or multiples of it that divide a day and storage.partition-width, such as 1h", model.Duration(width)); err != nil {
			return err
		}
	}
	return nil
}
