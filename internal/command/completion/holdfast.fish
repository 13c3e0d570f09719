# fish completion for holdfast
function __holdfast
	set -l before (commandline -opc)
	$before[1] completion -words -- $before[2..-1] (commandline -ct) 2>/dev/null
end
complete -c holdfast -a '(__holdfast)'
