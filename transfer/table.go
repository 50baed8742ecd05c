package transfer

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"

	"github.com/varve-db/varve/ingest/csv"
)

// What is said of tables, by the names of package csv.
type (
	TableOptions = csv.Options
	TableHints   = csv.Hints
	TableGuess   = csv.Guess
	// TableDates is the order of the parts of a date.
	TableDates = csv.Dates
	// Ambiguity is a cell that has two meanings.
	Ambiguity = csv.Ambiguity
	// UndecidedTable is a file that needs one of the formats that it offers.
	UndecidedTable = csv.Undecided
	// TableColumn is what a column holds.
	TableColumn = csv.Column
)

// Errors of tables.
var (
	ErrTableEncoding = csv.ErrEncoding
	ErrTableUnits    = csv.ErrUnits
	ErrTableZone     = csv.ErrZone
	ErrTableUnknown  = csv.ErrUnknown
)

// AnnotatedTable is the format of InfluxDB's annotated CSV.
const AnnotatedTable = csv.AnnotatedFormat

// Spool returns the path of a file that can be read several times. For - and for a pipe,
// that is a temporary copy, which remove removes.
func Spool(path string, stdin io.Reader) (_ string, remove func(), err error) {
	remove = func() {}
	if path != "-" {
		if info, err := os.Stat(path); err != nil || info.Mode().IsRegular() {
			return path, remove, err
		}
		pipe, err := os.Open(path)
		if err != nil {
			return "", remove, err
		}
		defer func() { _ = pipe.Close() }() // It was only read.
		stdin = pipe
	}
	file, err := os.CreateTemp("", "varve-import-")
	if err == nil {
		remove = func() { _ = os.Remove(file.Name()) } // The system clears its temporary folder too.
		_, err = io.Copy(file, stdin)
		if err = errors.Join(err, file.Close()); err == nil {
			return file.Name(), remove, nil
		}
	}
	return "", remove, fmt.Errorf("copy %s to TMPDIR, to check its rows before the import: %w", path, err)
}

// ParseTableFormat reads what the columns of a table are.
func ParseTableFormat(text string) ([]TableColumn, error) { return csv.ParseFormat(text) }

// TableFormat writes columns as ParseTableFormat reads them.
func TableFormat(columns []TableColumn) string { return csv.FormatText(columns) }

// SurveyTable reads a file of rows and finds out what its columns are.
func SurveyTable(path string, page CodePage, h TableHints) (TableGuess, error) {
	file, err := os.Open(path)
	if err != nil {
		return TableGuess{}, err
	}
	defer file.Close()
	text, err := texts().Open(file)
	if err != nil {
		return TableGuess{}, err
	}
	defer text.Close()
	return csv.Survey(page.decode(text), h)
}

// CodePage is an encoding of texts from before UTF-8; the zero value is UTF-8.
type CodePage struct{ from encoding.Encoding }

// ParseCodePage finds an encoding by its name, such as windows-1252, cp850 or latin1.
// Package ianaindex would add 0.6 MB to the binary, and does not know the name cp1252.
func ParseCodePage(name string) (CodePage, error) {
	wanted := plainName(name)
	if wanted == "" || wanted == "utf8" {
		return CodePage{}, nil
	}
	for _, one := range charmap.All {
		page, ok := one.(*charmap.Charmap)
		if !ok {
			continue
		}
		known := plainName(page.String())
		number := strings.TrimLeft(known, "abcdefghijklmnopqrstuvwxyz")
		if wanted == known || wanted == "cp"+number || wanted == number {
			return CodePage{page}, nil
		}
	}
	return CodePage{}, fmt.Errorf("%q is not a known encoding: use utf-8, windows-1252 or another code page, or iso-8859-1", name)
}

// plainName makes the spellings of an encoding's name alike.
func plainName(name string) string {
	name = strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return -1
	}, strings.ToLower(name))
	if name == "latin1" {
		return "iso88591"
	}
	return strings.Replace(name, "codepage", "", 1)
}

func (p CodePage) decode(r io.Reader) io.Reader {
	if p.from == nil {
		return r
	}
	return p.from.NewDecoder().Reader(r)
}
