package redis

import (
	"context"
	"errors"
	"fmt"

	"github.com/varve-db/varve/internal/fields"
)

// librariesMark begins a frame of a move that has the source's libraries. No frame of keys begins so,
// because no key is that long. The rest is
//
//	u8    0: only compare them, before the keys are copied; 1: load them, while the slots are frozen
//	then  the name and the code of each library, each as a uvarint size and bytes
const librariesMark = "\xff\xff\xff\x7f"

// sendLibraries has the functions follow the slots.
func (e *Export) sendLibraries(ctx context.Context, send func(frame []byte) error) error {
	s := e.server
	frame := append([]byte(librariesMark), byte(oneIf(e.frozen)))
	empty := len(frame)
	err := s.doSafely(ctx, func() error {
		for _, library := range s.scripts.libraries.sorted() {
			frame = fields.Append(fields.Append(frame, library.Name), library.Source)
		}
		return nil
	})
	if err != nil || len(frame) == empty {
		return err
	}
	return send(frame)
}

// importLibrariesLocked adds the libraries that this shard lacks. It refuses one that differs from its
// own, unless nobody can call that: the keys of one of the two shards would get other code.
func (s *Server) importLibrariesLocked(list []byte) error {
	load, arriving, err := decodeLibraries(list)
	if err != nil {
		return err
	}
	unused := s.cluster.Further && s.cluster.Row().Owned.Empty()
	var sources [][]byte
	for _, library := range arriving {
		switch own := s.scripts.libraries[string(library.name)]; {
		case own != nil && own.Source == string(library.source):
		case own != nil && !unused:
			return fmt.Errorf("the function library %s differs between the two shards: run FUNCTION LOAD REPLACE with one version on all masters", own.Name)
		default:
			sources = append(sources, library.source)
		}
	}
	if !load || len(sources) == 0 {
		return nil
	}
	if _, problem := s.scripts.install(s.scripts.libraries, sources, true); problem != "" {
		return fmt.Errorf("the function libraries of the two shards do not load together (%s): give all masters the same libraries", problem)
	}
	return nil
}

type movedLibrary struct{ name, source []byte }

func decodeLibraries(list []byte) (load bool, all []movedLibrary, err error) {
	r := fields.New(list)
	mode := r.Byte()
	for r.Len() > 0 && !r.Bad() && len(all) < librariesMax {
		all = append(all, movedLibrary{r.Take(r.Uvarint()), r.Take(r.Uvarint())})
	}
	if r.Bad() || r.Len() > 0 || mode > 1 {
		return false, nil, errors.New("a frame of function libraries is malformed")
	}
	return mode == 1, all, nil
}
