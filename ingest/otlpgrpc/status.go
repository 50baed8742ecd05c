package otlpgrpc

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	rpc "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
)

// messageBytesMax keeps the words of an error within the 8 KiB of metadata that clients take.
const messageBytesMax = 1 << 10

// status is why a call failed.
type status struct {
	code       codes.Code
	message    string
	retryAfter time.Duration // 0: the client decides by the code
}

// codesByStatus has what senders do with the door's statuses. They retry Unavailable, and
// ResourceExhausted only if it says when.
var codesByStatus = map[int]codes.Code{
	http.StatusBadRequest:            codes.InvalidArgument,
	http.StatusUnauthorized:          codes.Unauthenticated,
	http.StatusForbidden:             codes.PermissionDenied,
	http.StatusNotFound:              codes.Unimplemented,
	http.StatusRequestEntityTooLarge: codes.ResourceExhausted,
	http.StatusUnsupportedMediaType:  codes.Unimplemented,
	http.StatusTooManyRequests:       codes.ResourceExhausted,
	http.StatusServiceUnavailable:    codes.Unavailable,
}

// statusOf translates a refusal. The door words it as a google.rpc.Status, and the server before it in JSON or text.
func statusOf(r *fasthttp.Response) *status {
	s := &status{code: codes.Internal, message: strings.TrimSpace(string(r.Body()))}
	if code, ok := codesByStatus[r.StatusCode()]; ok {
		s.code = code
	}
	var ofDoor rpc.Status
	var ofServer struct{ Error string }
	if string(r.Header.ContentType()) == protobufType && proto.Unmarshal(r.Body(), &ofDoor) == nil {
		s.message = ofDoor.GetMessage()
	} else if json.Unmarshal(r.Body(), &ofServer) == nil {
		s.message = ofServer.Error
	}
	if seconds, err := strconv.Atoi(string(r.Header.Peek(fasthttp.HeaderRetryAfter))); err == nil {
		s.retryAfter = time.Duration(seconds) * time.Second
	}
	return s
}

// write makes h the whole response.
func (s *status) write(h http.Header) {
	message := strings.ToValidUTF8(s.message[:min(len(s.message), messageBytesMax)], "?")
	h.Set("Grpc-Status", strconv.Itoa(int(s.code)))
	h.Set("Grpc-Message", url.PathEscape(message))
	h["Content-Length"] = nil
	if s.retryAfter == 0 {
		return
	}
	// Neither call fails for messages whose texts are UTF-8.
	retry, _ := anypb.New(&errdetails.RetryInfo{RetryDelay: durationpb.New(s.retryAfter)})
	details, _ := proto.Marshal(&rpc.Status{Code: int32(s.code), Message: message, Details: []*anypb.Any{retry}})
	h.Set("Grpc-Status-Details-Bin", base64.RawStdEncoding.EncodeToString(details))
}
