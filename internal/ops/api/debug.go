package api

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/profile"
)

// DebugPrefix begins the paths of the profiles, where Go's tools expect them, and of the metrics.
const DebugPrefix = "/debug/"

const maxProfileSeconds = 300

// Debug returns the handler for Server.Debug, which only operators may use. The profiles depend on
// no component of the node, so they are available when one is stuck. For the same reason, a request
// is only logged, and not added to the history.
func Debug(metrics http.Handler, log *slog.Logger) http.Handler {
	mux, profiles := http.NewServeMux(), profile.NewWriter()
	mux.Handle("GET "+DebugPrefix+"metrics", metrics) // for a bundle, if exporterPort is off
	mux.HandleFunc("GET "+DebugPrefix+"pprof/{$}", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintln(w, strings.Join(profile.Names(), "\n"))
	})
	mux.HandleFunc("GET "+DebugPrefix+"pprof/{name}", func(w http.ResponseWriter, r *http.Request) {
		request, fault := parseProfileRequest(r)
		if fault != nil {
			fault.write(w)
			return
		}
		who := operator.CallerOf(r.Context())
		log.Info("operator", "action", "profile", "about", request.Name, "who", who.Name, "from", who.From, "result", "started")
		serveProfile(w, r, profiles, request)
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if checkLogin(w, r) && checkRight(operator.Manage, w, r) {
			mux.ServeHTTP(w, r)
		}
	})
}

func parseProfileRequest(r *http.Request) (p profile.Request, fault *Fault) {
	p.Name = r.PathValue("name")
	if !slices.Contains(profile.Names(), p.Name) {
		return p, &Fault{
			Title: "there is no such profile", Status: http.StatusNotFound, Hint: "use one of " + strings.Join(profile.Names(), ", "),
		}
	}
	number := func(name string, limit int) int {
		n, err := strconv.Atoi(cmp.Or(r.URL.Query().Get(name), "0"))
		if err != nil || n < 0 || n > limit {
			fault = &Fault{Title: name + " is invalid", Status: http.StatusBadRequest, Hint: fmt.Sprint("use a whole number up to ", limit)}
		}
		return n
	}
	p.Period, p.Debug, p.GC = time.Duration(number("seconds", maxProfileSeconds))*time.Second, number("debug", 2), number("gc", 1) == 1
	if p.Period > 0 && !profile.IsRecorded(p.Name) {
		fault = &Fault{
			Title: "this profile is a snapshot", Status: http.StatusBadRequest,
			Hint: "omit seconds, and compare two snapshots with go tool pprof -diff_base",
		}
	}
	return p, fault
}

func serveProfile(w http.ResponseWriter, r *http.Request, profiles *profile.Writer, request profile.Request) {
	s := &stream{r: r, w: w, control: http.NewResponseController(w), produces: "application/octet-stream"}
	if request.Debug > 0 {
		s.produces = "text/plain; charset=utf-8"
	}
	// A recording may outlast the server's timeouts. The stream sets a deadline for each write.
	_, _ = s.control.SetReadDeadline(time.Time{}), s.control.SetWriteDeadline(time.Time{})
	buffer := bufio.NewWriter(s)
	err := profiles.Write(r.Context(), buffer, request)
	if errors.Is(err, profile.ErrBusy) {
		(&Fault{Title: err.Error(), Status: http.StatusConflict, Hint: "try again when that recording has ended"}).write(w)
		return
	}
	s.finish(cmp.Or(err, buffer.Flush()))
}
