package api

import (
	"context"
	"encoding/json"
	"io"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
)

func (api *API) usersImportRoutes() {
	streamRoute(api, operation{
		scope: shared,
		right: operator.Provision, method: http.MethodPost, path: "/users/import",
		consumes: "application/octet-stream", produces: jsonLines,
		summary: "Import users from a password file, CSV or JSON. The response has a line of progress per second, " +
			"and ends with a report in which done is true",
		errors: causes{
			invalid:     "The file has an unknown format or an invalid row, or is larger than 512 MiB.",
			notFound:    noTransfer,
			conflict:    "No listener accepts stored users, there are too many users, or an old node or another import is running.",
			unavailable: "The store is unavailable, or the disk has no room for a copy of the file.",
		},
	}, func(ctx context.Context, _ *nothing, s *stream) error {
		out := json.NewEncoder(s)
		report, err := api.admin.ImportUsers(ctx, s, func(r transfer.UsersReport) error { return out.Encode(r) })
		if err != nil {
			// Many clients cannot read a refusal until they have sent the whole file.
			_, _ = io.CopyN(io.Discard, s, transfer.MaxUsersFile)
			return err
		}
		return out.Encode(report)
	})
}
