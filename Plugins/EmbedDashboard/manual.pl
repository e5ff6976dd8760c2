#!/usr/bin/perl
# Turns Markdown pages into the manual that the dashboard's server serves. It needs only Debian's essential perl-base.
#   manual.pl OUTPUT_FOLDER PAGE...        (in the repository's root)
# cmark-gfm parses the Markdown and drops raw HTML. This adds the frame and the anchors, and redirects the links.
# The files keep their places relative to each other. pages.js lists them for the dashboard, and sections.js has their
# text for the search. Each language's page tree is the table of documents in its README, which must have every page.
use strict;
use warnings;
use utf8;
use feature 'unicode_strings';

my ($output, @pages) = @ARGV;
my %is_page = map { $_ => 1 } @pages;
my %WORDS = (
    'en' => {back => 'Dashboard', manual => 'Manual', headings => 'On this page', other => '中文',
        source => ' (in the source code: %s)', file => ' (in the source code)',
        readme => 'README.md', pages => 'Pages', search => 'Search the manual'},
    'zh-CN' => {back => 'Dashboard', manual => '手册', headings => '本页内容', other => 'English',
        source => '（见源代码中的 %s）', file => '（见源代码）',
        readme => 'README.zh-CN.md', pages => '目录', search => '搜索手册'},
);

sub served_as { return $_[0] =~ s/^README\b/index/r =~ s/\.md$/.html/r }

sub without_tags { return $_[0] =~ s/<[^>]*>//gr }

sub language_of { return $_[0] =~ /\.zh-CN\.md$/ ? 'zh-CN' : 'en' }

# The name that a page has in a language, whether or not that file exists.
sub name_in { return $_[1] =~ s/(?:\.zh-CN)?\.md$/$_[0] eq 'en' ? '.md' : '.zh-CN.md'/er }

sub converted {
    my ($page) = @_;
    open(my $cmark, '-|:utf8', qw(cmark-gfm --validate-utf8 -e table -e strikethrough), $page)
        or die "error: cannot run cmark-gfm: $!. Install it with `make setup`.\n";
    my $html = do { local $/; <$cmark> };
    close($cmark) or die "error: cmark-gfm cannot convert $page\n";
    return $html;
}

# As on GitHub: lower case, no punctuation, a hyphen for each space, and a number if it repeats.
sub anchor {
    my ($heading, $seen) = @_;
    my $name = lc(without_tags($heading)) =~ s/&\w+;|[^\w -]//gr =~ tr/ /-/r;
    my $repeats = $seen->{$name}++;
    return $repeats ? "$name-$repeats" : $name;
}

# The path from the repository's root of a link's target.
sub resolved {
    my ($page, $target) = @_;
    my @parts = split m{/}, $page;
    pop @parts;
    for my $part (split m{/}, $target) {
        if ($part eq '..') { pop @parts } elsif ($part ne '.') { push @parts, $part }
    }
    return join '/', @parts;
}

# A file that is not in the manual is named instead of linked.
sub link_from {
    my ($page, $up, $words, $url, $text) = @_;
    return qq{<a href="$url">$text</a>} if $url =~ /^(?:#|\w+:)/;
    my ($target, $fragment) = $url =~ /^([^#]*)(.*)$/;
    my $path = resolved($page, $target);
    return qq{<a href="$up@{[served_as($path)]}$fragment">$text</a>} if $is_page{$path};
    my $place = without_tags($text) eq $path ? $words->{file} : sprintf($words->{source}, $path);
    return qq{$text<small class="muted">$place</small>};
}

# The rows of a README's table that link to pages, as {name, entries => [{page, label}]}. An entry is the page's
# translation if it has one.
sub groups_in {
    my ($language, $table) = @_;
    my @groups;
    while ($table =~ m{<tr>\s*<td[^>]*>(.*?)</td>(.*?)</tr>}gs) {
        my ($name, $cells, @entries) = ($1, $2);
        while ($cells =~ m{<a href="([^"#]*)[^>]*>(.*?)</a>}gs) {
            my ($target, $label) = ($1, $2);
            my $path = resolved($WORDS{$language}{readme}, $target);
            my ($page) = grep { $is_page{$_} } name_in($language, $path), $path;
            push @entries, {page => $page, label => without_tags(ucfirst $label)} if $page;
        }
        push @groups, {name => without_tags($name), entries => \@entries} if @entries;
    }
    return \@groups;
}

sub entries_of { return map { @{$_->{entries}} } @{$_[0]} }

# The table of documents is the one with the most links to pages.
sub tree_in {
    my ($language) = @_;
    my $readme = $WORDS{$language}{readme};
    return [] unless $is_page{$readme};
    my @tables = map { groups_in($language, $_) } converted($readme) =~ m{<table>.*?</table>}gs;
    my ($tree) = sort { entries_of($b) <=> entries_of($a) } @tables, [];
    my %is_listed = map { name_in('en', $_) => 1 } $readme, map { $_->{page} } entries_of($tree);
    my @missing = grep { !$is_listed{name_in('en', $_)} } @pages;
    die map { "error: $_ is in no group of the manual. Link to it in the table of documents in $readme.\n" } @missing
        if @missing;
    return $tree;
}

my %TREES = map { $_ => tree_in($_) } sort keys %WORDS;

sub tree_html {
    my ($page, $up) = @_;
    my $language = language_of($page);
    my $html = '';
    for my $group (@{$TREES{$language}}) {
        my @entries = @{$group->{entries}};
        my $open = (grep { $_->{page} eq $page } @entries) ? ' open' : '';
        $html .= "<details$open><summary>$group->{name}</summary>\n";
        for my $entry (@entries) {
            my $marks = $entry->{page} eq $page ? ' aria-current="page"' : '';
            $marks .= ' hreflang="en"' if language_of($entry->{page}) ne $language;
            $html .= qq{<a href="$up@{[served_as($entry->{page})]}"$marks>$entry->{label}</a>\n};
        }
        $html .= "</details>\n";
    }
    return $html;
}

sub up_from { return '../' x ($_[0] =~ tr{/}{}) }

sub content_html {
    my ($page) = @_;
    my ($words, $up) = ($WORDS{language_of($page)}, up_from($page));
    my %seen;
    local $_ = converted($page);
    s/<!-- raw HTML omitted -->/ /g;
    s{<img src="([^"]*)" alt="([^"]*)"[^>]*>}{<a href="$1">$2</a>}g;
    s{<a href="([^"]*)"[^>]*>(.*?)</a>}{link_from($page, $up, $words, "$1", "$2")}gse;
    s{<h([1-6])>(.*?)</h\1>}{
        my ($level, $heading) = ($1, $2);
        qq{<h$level id="@{[anchor($heading, \%seen)]}">$heading</h$level>}
    }gse;
    # What scrolls must be reachable by keyboard.
    s/<(pre|table)>/<$1 tabindex="0">/g;
    return $_;
}

sub page_html {
    my ($page, $content) = @_;
    my $language = language_of($page);
    my ($words, $up) = ($WORDS{$language}, up_from($page));
    my $title = without_tags($content =~ m{<h1[^>]*>(.*?)</h1>}s ? "$1" : $page);
    my $home = served_as($words->{readme});
    my $at_home = $page eq $words->{readme} ? ' aria-current="page"' : '';
    my $twin = name_in($language eq 'en' ? 'zh-CN' : 'en', $page);
    my $switch = $is_page{$twin} ? qq{<a href="$up@{[served_as($twin)]}">$words->{other}</a>} : '';
    my @sections;
    while ($content =~ m{<h2 id="([^"]*)">(.*?)</h2>}gs) {
        my ($id, $heading) = ($1, $2);
        push @sections, qq{<a href="#$id">@{[without_tags($heading)]}</a>};
    }
    my $contents = @sections > 1 ? qq{<nav class="headings" aria-label="$words->{headings}">@sections</nav>} : '';
    return <<"HTML";
<!doctype html>
<html lang="$language">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>$title · $words->{manual}</title>
<link rel="icon" href="$up../icon.svg">
<link rel="stylesheet" href="$up../styles/base.css">
<link rel="stylesheet" href="$up../styles/manual.css">
<script src="$up../manual-theme.js"></script>
<script type="module" src="$up../manual-tree.js"></script>
<script type="module" src="$up../manual-search.js"></script>
</head>
<body>
<header>
<a class="home" href="$up$home"><img src="$up../icon.svg" alt="">Sluice $words->{manual}</a>
<button type="button" class="pages" aria-expanded="false">$words->{pages}</button>
<div class="search" role="search"><input type="search" aria-label="$words->{search}" placeholder="$words->{search}"></div>
$switch<a class="back" href="$up../">$words->{back}</a>
</header>
<nav class="tree" aria-label="$words->{pages}">
<a href="$up$home"$at_home>Sluice</a>
@{[tree_html($page, $up)]}</nav>
<main>
$content</main>
$contents
</body>
</html>
HTML
}

# The text of some HTML, as a JavaScript string.
sub text_literal {
    my %characters = (amp => '&', lt => '<', gt => '>', quot => '"');
    my $text = without_tags($_[0]) =~ s/&(amp|lt|gt|quot);/$characters{$1}/gr;
    $text = join ' ', split ' ', $text;
    return '"' . ($text =~ s/(["\\])/\\$1/gr) . '"';
}

# A page for sections.js; Dashboard/manual-index.js has its type.
sub index_entry {
    my ($page, $content) = @_;
    my @labels = map { $_->{label} } grep { $_->{page} eq $page } map { entries_of($TREES{$_}) } sort keys %TREES;
    my $sections = '';
    # Without the links between the languages, and the notes on files of the source code.
    $content =~ s{<p>(?:English \| <a .*|<a .* \| 简体中文)</p>|<small class="muted">.*?</small>}{}g;
    while ($content =~ m{<h([1-6]) id="([^"]*)">(.*?)</h\1>(.*?)(?=<h[1-6] |\z)}gs) {
        my @parts = ($2, $3, $4);
        $sections .= '[' . join(', ', map { text_literal($_) } @parts) . "],\n";
    }
    return sprintf(qq({path: "%s", language: "%s", labels: %s, sections: [\n%s]},\n),
        served_as($page), language_of($page), text_literal("@labels"), $sections);
}

sub save {
    my ($path, $text) = @_;
    my $folder = $output;
    mkdir($folder .= "/$_") for $path =~ m{([^/]+)/}g;
    open(my $file, '>:utf8', "$output/$path") or die "error: cannot write $output/$path: $!\n";
    print $file $text;
    close($file) or die "error: cannot write $output/$path: $!\n";
}

my %contents = map { $_ => content_html($_) } @pages;
save(served_as($_), page_html($_, $contents{$_})) for @pages;
save('sections.js', join '', "export default [\n", (map { index_entry($_, $contents{$_}) } @pages), "];\n");
save('pages.js', 'export default [' . join(', ', map { '"' . served_as($_) . '"' } @pages) . "];\n");
