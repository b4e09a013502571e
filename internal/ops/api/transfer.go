package api

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
)

const jsonLines = "application/x-ndjson"

type importQuery struct {
	AnyUser bool `query:"anyUser" doc:"Ignore the sessions' owners. Each session then belongs to the first user that resumes it."`
	Again   bool `query:"again" doc:"Also import the items that an earlier import of this file created and that no longer exist."`
}

func (api *API) transferRoutes() {
	streamRoute(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodGet, path: "/export", produces: jsonLines,
		summary: "Download all persistent sessions, their pending messages, the retained messages, " +
			"and the users with their password hashes",
		errors: causes{notFound: noTransfer, conflict: "Another export or import is running.", unavailable: storeDown},
	}, func(ctx context.Context, _ *nothing, s *stream) error {
		return api.admin.Export(ctx, s)
	})
	streamRoute(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodPost, path: "/import", consumes: jsonLines, produces: jsonLines,
		summary: "Import an export. The response has a line of progress per second, and ends with a report in which done is true",
		errors: causes{
			invalid:     "The body is not an export.",
			notFound:    noTransfer,
			unavailable: storeDown,
			conflict:    "Another import or an old node is running, or the users in the file are not accepted or do not fit.",
		},
	}, func(ctx context.Context, in *importQuery, s *stream) error {
		out := json.NewEncoder(s)
		report, err := api.admin.Import(ctx, s, transfer.ImportOptions{
			AnyUser: in.AnyUser, Again: in.Again,
			Progress: func(r transfer.Report) { _ = out.Encode(r) }, // a disconnect cancels ctx
		})
		if err != nil {
			return err
		}
		return out.Encode(report)
	})
}
