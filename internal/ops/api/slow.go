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
func AllowSlowAction(w http.ResponseWriter) {
	// on error, the usual timeout applies
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(actionTimeout))
}

func allowSlowAction(ctx huma.Context, next func(huma.Context)) {
	_, w := humago.Unwrap(ctx)
	AllowSlowAction(w)
	next(ctx)
}
