package config

import "path/filepath"

// Overruled is a value of a setting that a stronger source replaces with another one. It has no values,
// since they may be secret.
type Overruled struct {
	Setting string
	// Ignored is a variable or a place in the file. By is a flag or a variable.
	Ignored, By string
}

const pathSetting = "storage.path"

// Overruled returns the values that have no effect.
func (c Config) Overruled() []Overruled {
	if c.Storage.overruled == nil {
		return nil
	}
	return *c.Storage.overruled
}

// noteOverruled compares the weaker sources of each setting with its value in c.
func (c *Config) noteOverruled(flags, env map[string]string, file map[string]located) {
	var all []Overruled
	if path, set := env[FileSetting]; set && !samePath(path, c.File) {
		all = append(all, Overruled{Setting: FileSetting, Ignored: EnvName(FileSetting), By: "--" + FileSetting})
	}
	inForce := c.Values()
	for _, s := range Settings() {
		var sources []located // the strongest first
		if text, set := flags[s.Name]; set {
			sources = append(sources, located{text: text, where: "--" + s.Name})
		}
		if text, set := env[s.Name]; set {
			sources = append(sources, located{text: text, where: EnvName(s.Name)})
		}
		if v, set := file[s.Name]; set {
			sources = append(sources, v)
		}
		for i := 1; i < len(sources); i++ {
			o := Overruled{Setting: s.Name, Ignored: sources[i].where, By: sources[0].where}
			same := s.value.Set(sources[i].text) == nil && s.value.String() == inForce[s.Name] // 24h is 1d.
			if s.Name == pathSetting {
				same = samePath(sources[i].text, c.Storage.Path)
			}
			if !same {
				all = append(all, o)
			}
		}
	}
	if all != nil {
		c.Storage.overruled = &all
	}
}

func samePath(a, b string) bool { return RealPath(a) == RealPath(b) }

// RealPath makes a path absolute, and follows the links in the part of it that exists.
func RealPath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(RealPath(parent), filepath.Base(path))
	}
	return path
}
