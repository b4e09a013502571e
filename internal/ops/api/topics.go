package api

import (
	"context"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// topicRoutes registers the routes of the topic tree.
func (api *API) topicRoutes() {
	type branchQuery struct {
		Prefix string `query:"prefix" doc:"The path of a branch followed by a slash, such as fleet/7/. Omit it to get the first level."`
		After  string `query:"after" doc:"The value of next from the previous page."`
		Limit  int    `query:"limit" minimum:"1" maximum:"1000" default:"100" doc:"The maximum number of children."`
	}
	type branchPage struct {
		admin.TopicBranch
		Coverage admin.Coverage `json:"coverage" doc:"The size and the limitations of the tree."`
	}
	route(api, operation{
		scope: thisNode,
		right: operator.View, method: http.MethodGet, path: "/topics",
		summary: "List one branch of the topic tree; only operators see payloads",
		errors:  causes{invalid: "The prefix is invalid."},
	}, func(ctx context.Context, in *branchQuery) (*branchPage, error) {
		found, err := api.admin.Branches(admin.BranchQuery(*in))
		if err != nil {
			return nil, err
		}
		var topics []*admin.TopicInfo
		for _, child := range found[0].Children {
			topics = append(topics, child.Topic)
		}
		GuardContent(ctx, api.throttledLog, in.Prefix+"+", LastMessages(topics)...)
		return &branchPage{found[0], api.admin.TopicCoverage()}, nil
	})
	type searchQuery struct {
		Text  string `query:"text" maxLength:"4096" doc:"Words that must all occur somewhere in the topic, ignoring case. Omit it to list all topics."`
		After string `query:"after" doc:"The value of next from the previous page."`
		Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"100" doc:"The maximum number of topics."`
	}
	type searchPage struct {
		admin.TopicMatches
		Coverage admin.Coverage `json:"coverage" doc:"The size and the limitations of the tree."`
	}
	route(api, operation{
		scope: thisNode,
		right: operator.View, method: http.MethodGet, path: "/topics/search",
		summary: "Find topics by any part of their name; only operators see payloads",
	}, func(ctx context.Context, in *searchQuery) (*searchPage, error) {
		found := api.admin.SearchTopics(in.Text, in.After, in.Limit)
		GuardContent(ctx, api.throttledLog, "search for "+in.Text, LastMessages(found.Topics)...)
		return &searchPage{found, api.admin.TopicCoverage()}, nil
	})
	type topicQuery struct {
		Name string `query:"name" required:"true" minLength:"1" doc:"The name of the topic."`
	}
	type topicState struct {
		Topic    *admin.TopicInfo `json:"topic,omitempty" doc:"The state of the topic. Absent if the tree does not have it."`
		Similar  []string         `json:"similar,omitempty" doc:"For an unknown topic, up to 5 known topics with almost the same name."`
		Coverage admin.Coverage   `json:"coverage" doc:"The size and the limitations of the tree."`
	}
	route(api, operation{
		scope: thisNode,
		right: operator.View, method: http.MethodGet, path: "/topic",
		summary: "Show the last value and the rate of a topic; only operators see payloads",
		errors:  causes{invalid: "The name has an unescaped plus sign as a level."},
	}, func(ctx context.Context, in *topicQuery) (*topicState, error) {
		out := &topicState{Topic: api.admin.Topic(in.Name), Coverage: api.admin.TopicCoverage()}
		if out.Topic == nil {
			out.Similar = api.admin.SimilarTopics(in.Name, 5)
		} else {
			GuardContent(ctx, api.throttledLog, in.Name, &out.Topic.Last)
		}
		return out, nil
	})
}

// payloadRoute registers the only message route whose response is not JSON.
func (api *API) payloadRoute() {
	type payloadQuery struct {
		Topic string `query:"topic" required:"true" minLength:"1" doc:"The topic of the message."`
		ID    string `query:"id" default:"retained" doc:"The id of a listed message, or retained for the topic's retained message."`
	}
	op := api.newOperation(operation{
		scope: shared,
		right: operator.Manage, method: http.MethodGet, path: "/payload",
		notEmpty: []string{"id"},
		summary:  "Download the whole payload of a message",
		errors: causes{
			invalid:     "The topic has a wildcard or is otherwise invalid.",
			notFound:    "The node does not have the message.",
			unavailable: storeDown,
		},
	})
	op.Responses["200"] = &huma.Response{
		Description: "The payload, byte for byte.",
		Content:     map[string]*huma.MediaType{payloadType: {Schema: &huma.Schema{Type: "string", Format: "binary"}}},
	}
	huma.Register(api.huma, op, func(ctx context.Context, in *payloadQuery) (*huma.StreamResponse, error) {
		payload, err := api.admin.Payload(ctx, in.Topic, in.ID)
		if err != nil {
			return nil, problemOf(err)
		}
		return &huma.StreamResponse{Body: func(c huma.Context) {
			SetDownloadHeaders(c.SetHeader, len(payload))
			_, _ = c.BodyWriter().Write(payload) // nothing can be done if the client has gone
		}}, nil
	})
}

const payloadType = "application/octet-stream"

// SetDownloadHeaders makes a browser save a payload instead of rendering it. Neither the content
// type nor the file name comes from the message, because any client can choose those.
func SetDownloadHeaders(set func(name, value string), size int) {
	set("Content-Type", payloadType)
	set("Content-Disposition", `attachment; filename="payload.bin"`)
	set("Content-Length", strconv.Itoa(size))
}
