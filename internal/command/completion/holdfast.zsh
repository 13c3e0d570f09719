#compdef holdfast
# zsh completion for holdfast
_holdfast() {
	local word about
	local -a found
	while IFS=$'\t' read -r word about; do
		found+=("$word:$about")
	done < <("${(Q)words[1]}" completion -words -- "${(@Q)words[2,CURRENT]}" 2>/dev/null)
	if (( $#found )); then
		_describe holdfast found
	else
		_files
	fi
}
if [ "$funcstack[1]" = _holdfast ]; then
	_holdfast "$@"
else
	compdef _holdfast holdfast
fi
