package value

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// MongoDB's error codes that have a name. Its other codes are named Location<code>.
const (
	InternalError              = 1
	BadValue                   = 2
	FailedToParse              = 9
	Unauthorized               = 13
	TypeMismatch               = 14
	Overflow                   = 15
	IllegalOperation           = 20
	InvalidBSON                = 22
	NamespaceNotFound          = 26
	IndexNotFound              = 27
	PathNotViable              = 28
	ConflictingUpdateOperators = 40
	CursorNotFound             = 43
	NamespaceExists            = 48
	MaxTimeMSExpired           = 50
	DollarPrefixedFieldName    = 52
	InvalidIDField             = 53
	NotSingleValueField        = 54
	EmptyFieldName             = 56
	CommandNotFound            = 59
	ImmutableField             = 66
	CannotCreateIndex          = 67
	InvalidOptions             = 72
	InvalidNamespace           = 73
	IndexOptionsConflict       = 85
	IndexKeySpecsConflict      = 86
	WriteConflict              = 112
	CommandNotSupported        = 115
	DocumentValidationFailure  = 121
	ExceededMemoryLimit        = 146
	InvalidPipelineOperator    = 168
	CannotIndexParallelArrays  = 171
	QueryPlanKilled            = 175
	QueryFeatureNotAllowed     = 224
	NotImplemented             = 238
	ConversionFailure          = 241
	InvalidResumeToken         = 260
	ChangeStreamHistoryLost    = 286
	QueryExceededMemoryLimit   = 292
	ObjectTooLarge             = 10334
	DuplicateKey               = 11000
	OutOfDiskSpace             = 14031
)

var codeNames = map[int32]string{
	InternalError: "InternalError", BadValue: "BadValue", FailedToParse: "FailedToParse",
	Unauthorized: "Unauthorized", TypeMismatch: "TypeMismatch", Overflow: "Overflow",
	IllegalOperation: "IllegalOperation", InvalidBSON: "InvalidBSON", NamespaceNotFound: "NamespaceNotFound",
	IndexNotFound: "IndexNotFound", PathNotViable: "PathNotViable",
	ConflictingUpdateOperators: "ConflictingUpdateOperators", CursorNotFound: "CursorNotFound",
	NamespaceExists: "NamespaceExists", MaxTimeMSExpired: "MaxTimeMSExpired",
	DollarPrefixedFieldName: "DollarPrefixedFieldName", InvalidIDField: "InvalidIdField",
	NotSingleValueField: "NotSingleValueField", EmptyFieldName: "EmptyFieldName", CommandNotFound: "CommandNotFound",
	ImmutableField: "ImmutableField", CannotCreateIndex: "CannotCreateIndex", InvalidOptions: "InvalidOptions",
	InvalidNamespace: "InvalidNamespace", IndexOptionsConflict: "IndexOptionsConflict",
	IndexKeySpecsConflict: "IndexKeySpecsConflict", WriteConflict: "WriteConflict",
	CommandNotSupported: "CommandNotSupported", DocumentValidationFailure: "DocumentValidationFailure",
	ExceededMemoryLimit: "ExceededMemoryLimit", InvalidPipelineOperator: "InvalidPipelineOperator",
	CannotIndexParallelArrays: "CannotIndexParallelArrays", QueryPlanKilled: "QueryPlanKilled",
	QueryFeatureNotAllowed: "QueryFeatureNotAllowed", NotImplemented: "NotImplemented",
	ConversionFailure: "ConversionFailure", InvalidResumeToken: "InvalidResumeToken",
	ChangeStreamHistoryLost:  "ChangeStreamHistoryLost",
	QueryExceededMemoryLimit: "QueryExceededMemoryLimitNoDiskUseAllowed",
	ObjectTooLarge:           "BSONObjectTooLarge", DuplicateKey: "DuplicateKey",
}

// Error is a fault of a request, with the code that MongoDB gives for it.
type Error struct {
	Code    int32
	Name    string // MongoDB's name for Code
	Path    string // the place in the request, such as filter.$or[1].age.$gtt; may be empty
	Message string
	Info    bson.Raw // MongoDB's errInfo; may be nil
	Feature string   // what MongoDB has and Varve lacks, if that is the fault
}

// Lacking sets the Feature of a new *Error, and returns the error.
func Lacking(feature string, err error) error {
	AsError(err).Feature = feature
	return err
}

// Errorf returns an *Error with the name that belongs to code.
func Errorf(code int32, path, format string, args ...any) error {
	return &Error{Code: code, Name: CodeName(code), Path: path, Message: fmt.Sprintf(format, args...)}
}

// Error returns the place and the message.
func (e *Error) Error() string {
	if e.Path == "" {
		return e.Message
	}
	return e.Path + ": " + e.Message
}

// CodeName returns MongoDB's name for a code.
func CodeName(code int32) string {
	if name, ok := codeNames[code]; ok {
		return name
	}
	return "Location" + strconv.Itoa(int(code))
}

// AsError returns the *Error in err's chain, or nil.
func AsError(err error) *Error {
	e, _ := errors.AsType[*Error](err)
	return e
}

// At gives err a place, unless it has one or is no *Error.
func At(err error, path string) error {
	if e := AsError(err); e != nil && e.Path == "" {
		return &Error{Code: e.Code, Name: e.Name, Path: path, Message: e.Message, Info: e.Info, Feature: e.Feature}
	}
	return err
}

// Item names the place of an array's item: Item("filter.$or", 1) is filter.$or[1].
func Item(path string, index int) string { return shorten(path + "[" + strconv.Itoa(index) + "]") }

// Member names the place of a document's field: Member("filter", "age") is filter.age.
func Member(path, name string) string { return shorten(path + "." + name) }

// shorten cuts the middle out of a long place. Each place below it would hold a copy.
func shorten(place string) string {
	const kept = 120
	if len(place) <= 2*kept+len("...") {
		return place
	}
	return strings.ToValidUTF8(place[:kept]+"..."+place[len(place)-kept:], "")
}
