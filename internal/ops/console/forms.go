package console

func postTo(path string) node { return group(local("action", path), attr("method", "post")) }

// verbatim keeps the browser from completing or correcting a name.
func verbatim() node { return group(attr("autocomplete", "off"), attr("spellcheck", "false")) }

// textField returns a labeled input for a name, with an optional example as its placeholder.
func textField(label, name, value, example string, attributes ...any) node {
	return el("label", label, " ", el("input", attr("name", name), when(value != "", attr("value", value)),
		when(example != "", attr("placeholder", example)), verbatim(), group(attributes...)))
}

// searchForm returns a form with a single field for words.
func searchForm(path, label, words, example string) node {
	return el("form.bar", local("action", path), attr("role", "search"), attr("aria-label", label),
		textField(label, "search", words, example, attr("type", "search")), el("button.quiet", "Search"))
}

func hiddenField(name, value string) node {
	return el("input", attr("type", "hidden"), attr("name", name), attr("value", value))
}

// option is an entry of a drop-down list.
type option struct{ value, title string }

// dropDown returns a labeled drop-down list. If no option has the selected value, the browser shows
// the first.
func dropDown(label, name, selected string, options []option, labelAttributes ...any) node {
	return el("label", group(labelAttributes...), label, " ", el("select", attr("name", name), each(options, func(o *option) node {
		return el("option", attr("value", o.value), when(o.value == selected && selected != "", attr("selected")), o.title)
	})))
}

func qosField() node {
	return dropDown("QoS", "qos", "1", []option{{"0", "0"}, {"1", "1"}, {"2", "2"}})
}

func retainField() node {
	return el("label.check", el("input", attr("type", "checkbox"), attr("name", "retain"), attr("value", "1")), " Retain")
}

// confirmButtons ends a form that asks before a destructive action.
func confirmButtons(isOperator bool, back, action, refusal string) node {
	return group(el("a.button", href(back), "Go back"), either(isOperator, el("button.danger", action), faint(refusal)))
}

const operatorsOnly = "Only operators can do this."
