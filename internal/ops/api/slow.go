package api

import (
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// actionTimeout replaces writeTimeout for actions whose duration depends on the amount of data,
// such as clearing millions of retained messages.
const actionTimeout = time.Hour

// AllowSlowAction gives the handler of an authorized request more time to respond.
func AllowSlowAction(w http.ResponseWriter) { setWriteTimeout(w, actionTimeout) }

func setWriteTimeout(w http.ResponseWriter, timeout time.Duration) {
	// on error, the usual timeout applies
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(timeout))
}

func allowTime(timeout time.Duration) func(huma.Context, func(huma.Context)) {
	return func(ctx huma.Context, next func(huma.Context)) {
		_, w := humago.Unwrap(ctx)
		setWriteTimeout(w, timeout)
		next(ctx)
	}
}
