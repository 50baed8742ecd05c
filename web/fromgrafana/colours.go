package fromgrafana

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/varve-db/varve/web/views"
)

// namedColours has the colours of Grafana's picker, and some of CSS. The lightest shades are darker, so that they show on white.
var namedColours = map[string]string{
	"super-light-red": "#ff9aa5", "light-red": "#ff7383", "red": "#f2495c", "semi-dark-red": "#e02f44", "dark-red": "#c4162a",
	"super-light-orange": "#ffc066", "light-orange": "#ffb357", "orange": "#ff9830", "semi-dark-orange": "#ff780a",
	"dark-orange": "#fa6400", "super-light-yellow": "#f0dc5a", "light-yellow": "#f5d92a", "yellow": "#f2cc0c",
	"semi-dark-yellow": "#e0b400", "dark-yellow": "#cc9d00", "super-light-green": "#a9e0a1", "light-green": "#96d98d",
	"green": "#73bf69", "semi-dark-green": "#56a64b", "dark-green": "#37872d", "super-light-blue": "#a3c6ff",
	"light-blue": "#8ab8ff", "blue": "#5794f2", "semi-dark-blue": "#3274d9", "dark-blue": "#1f60c4",
	"super-light-purple": "#d5a8ec", "light-purple": "#ca95e5", "purple": "#b877d9", "semi-dark-purple": "#a352cc",
	"dark-purple": "#8f3bb8", "darkred": "#8b0000", "crimson": "#dc143c", "darkorange": "#ff8c00", "gold": "#ffd700",
	"gray": "#808080", "grey": "#808080",
}

type rgb struct{ red, green, blue uint8 }

// readColour returns black for a colour that is unknown or transparent.
func readColour(text string) (c rgb) {
	text = strings.ToLower(strings.ReplaceAll(oneLine(text), " ", ""))
	text = cmp.Or(namedColours[text], text)
	if len(text) == len("#rgb") {
		text = string([]byte{text[0], text[1], text[1], text[2], text[2], text[3], text[3]})
	}
	if strings.HasPrefix(text, "rgba") && strings.HasSuffix(text, ",0)") {
		return rgb{}
	}
	for _, format := range []string{"#%02x%02x%02x", "rgba(%d,%d,%d", "rgb(%d,%d,%d"} {
		if _, err := fmt.Sscanf(text, format, &c.red, &c.green, &c.blue); err == nil {
			return c
		}
	}
	return rgb{}
}

// seriesColour returns "" for a colour that would vanish in the light or in the dark theme.
func seriesColour(text string) string {
	c := readColour(text)
	if max(c.red, c.green, c.blue) < 90 || min(c.red, c.green, c.blue) > 210 {
		return ""
	}
	return fmt.Sprintf("#%02x%02x%02x", c.red, c.green, c.blue)
}

// levelOf takes red for bad, and orange and yellow for a warning.
func levelOf(colour string) string {
	c := readColour(colour)
	red, green, blue := float64(c.red), float64(c.green), float64(c.blue)
	high := max(red, green, blue)
	chroma := high - min(red, green, blue)
	if isGrey := chroma < 50; isGrey || red < 0.95*high {
		return views.Normal
	}
	switch hueDegrees := 60 * (green - blue) / chroma; {
	case hueDegrees < -25: // pink and purple
		return views.Normal
	case hueDegrees < 17:
		return views.Bad
	}
	return views.Warning
}
