package config

import (
	"maps"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer/webhook"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Webhook holds the settings of one webhook.
type Webhook struct {
	webhook.Config

	// completeWebhooks parses secret and headers.
	secret  string
	headers []string
}

func webhookSection() section {
	all := newSection("webhook", func(c *Config) *map[string]*Webhook { return &c.Webhooks }, webhookFields)
	all.reloadable = true
	return all
}

func isUnsharedFilter(filter string) bool {
	return topic.ValidFilter(filter) && !strings.HasPrefix(filter, "$share/") && !strings.HasPrefix(filter, "$queue/")
}

func webhookFields(s instance[Webhook]) []Key {
	filters := list(";,", "topic filters without $share, separated by semicolons", func(filter string) error {
		if !isUnsharedFilter(filter) {
			return errNotAllowed
		}
		return nil
	})
	filters.suspect = suspectFilters
	return []Key{
		field(s, "url", "", urls(), func(w *Webhook) *string { return &w.URL },
			"URL to which the webhook NAME posts its messages. See docs/guides/webhooks.md.", secretURL, reloadable,
			mustAgreeAs(redact.Origin)),
		field(s, "topics", "", filters, func(w *Webhook) *[]string { return &w.Filters },
			"The topics to post. QoS 0 messages survive an outage only with queueQos0.", reloadable, mustAgreeAs(unordered(";"))),
		field(s, "secret", "", texts(), func(w *Webhook) *string { return &w.secret },
			"Standard Webhooks secret that signs each request: whsec_ followed by at least 24 random bytes in base64. "+
				"To replace it, list both secrets for a while, separated by a comma.", secret, reloadable),
		field(s, "headers", "", headerLists(), func(w *Webhook) *[]string { return &w.headers },
			"Additional request headers, such as Authorization: Bearer a-secret.", secret, reloadable),
		field(s, "format", webhook.FormatJSON, oneOf(webhook.FormatJSON, webhook.FormatRaw), func(w *Webhook) *string { return &w.Format },
			"json posts each message as an object with its topic and publisher. raw posts the bare payload.", reloadable, mustAgree),
		field(s, "batchSize", "1", ints(1, 1000), func(w *Webhook) *int { return &w.BatchSize },
			"Maximum number of messages in a request. Above 1, every body is a JSON array, or with format=raw one payload per line.",
			reloadable, mustAgree),
		field(s, "dropRejected", "false", bools(), func(w *Webhook) *bool { return &w.DropRejected },
			"Whether a message that the server answers with 400, 413 or 422 is dropped and counted. Otherwise it is retried, "+
				"and later messages wait.", reloadable, mustAgree),
		field(s, "caFile", "", files(), func(w *Webhook) *string { return &w.CAFile },
			"PEM file with the CAs that may sign the server's certificate. Default: the CAs of the system.", reloadable),
		field(s, "certFile", "", files(), func(w *Webhook) *string { return &w.CertFile },
			"PEM file with the webhook's client certificate. The TLS files are read again for each connection.", reloadable),
		field(s, "keyFile", "", files(), func(w *Webhook) *string { return &w.KeyFile }, "PEM file with the key of certFile.", reloadable),
	}
}

func (l *loader) completeWebhooks(confDir string) {
	for _, name := range slices.Sorted(maps.Keys(l.config.Webhooks)) {
		w, prefix := l.config.Webhooks[name], "webhook."+name+"."
		w.Name = name
		var err error
		if len(w.Filters) == 0 {
			l.fail("%stopics is missing: set it to filters such as sensors/#", prefix)
		}
		l.reportWebhookExclusions(prefix+"topics", w.Filters)
		w.Keys, err = webhook.ParseSecrets(w.secret)
		if err != nil {
			l.fail("%s: %v", l.withSource(prefix+"secret"), err)
		}
		w.Header, err = webhook.ParseHeaders(w.headers)
		if err != nil {
			l.fail("%s: %v", l.withSource(prefix+"headers"), err)
		}
		_, err = w.Address()
		if err != nil {
			l.fail("%s: %v", l.withSource(prefix+"url"), err)
		}
		l.completeWebhookTLS(w, prefix, confDir)
		l.warnIfTemplate(prefix+"url", w.URL)
		l.warnIfTemplate(prefix+"headers", strings.Join(w.headers, ";"))
	}
}

func (l *loader) completeWebhookTLS(w *Webhook, prefix, confDir string) {
	w.CAFile, w.CertFile, w.KeyFile = resolve(confDir, w.CAFile), resolve(confDir, w.CertFile), resolve(confDir, w.KeyFile)
	if (w.CertFile == "") != (w.KeyFile == "") {
		l.fail("%scertFile and %skeyFile must be set together", prefix, prefix)
	}
	if strings.HasPrefix(strings.ToLower(w.URL), "http:") {
		l.rejectPlaintext(prefix+"url", "begin the URL with https://", prefix+"caFile", prefix+"certFile")
	}
}

func (l *loader) warnIfTemplate(key, value string) {
	if strings.Contains(value, "${") || strings.Contains(value, "{{") || strings.Contains(value, " $") {
		l.warn("%s seems to have a placeholder or variable, which a webhook sends unchanged", l.withSource(key))
	}
}
