//! Reads the blocks and parameters of one file in the syntax of ganesha-config(8).
//!
//! No error quotes the text, because an `FSAL` block may have a secret key.

/// Ganesha's own blocks nest three deep.
const DEPTH_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Block {
    /// In lower case.
    pub(super) name: String,
    /// As in `line 3 of FILE`.
    pub(super) place: String,
    /// Each name is in lower case.
    pub(super) parameters: Vec<(String, Vec<Value>)>,
    pub(super) blocks: Vec<Block>,
}

#[derive(Debug)]
pub(super) struct Value {
    pub(super) text: String,
    pub(super) is_quoted: bool,
}

/// What a file has outside all blocks.
#[derive(Debug)]
pub(super) enum Item {
    Block(Block),
    /// A line such as `%include FILE`.
    Directive {
        name: String,
        target: String,
        place: String,
    },
}

impl Block {
    pub(super) fn blocks_named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Block> {
        self.blocks.iter().filter(move |block| block.name == name)
    }

    /// The values of each parameter of this name.
    pub(super) fn lists<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a [Value]> {
        self.parameters.iter().filter(move |(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, values)| values.as_slice())
    }

    /// The values of a parameter. Ganesha takes one without any for unset.
    pub(super) fn list(&self, name: &str) -> Result<Option<&[Value]>, String> {
        let mut lists = self.lists(name);
        match (lists.next(), lists.next()) {
            (_, Some(_)) => Err(format!("Ganesha refuses the block at {}, which sets {name} twice", self.place)),
            (list, None) => Ok(list.filter(|values| !values.is_empty())),
        }
    }

    pub(super) fn text(&self, name: &str) -> Result<Option<&str>, String> {
        match self.list(name)? {
            None => Ok(None),
            Some([value]) => Ok(Some(&value.text)),
            Some(_) => Err(format!("the block at {} has several values for {name}: write one", self.place)),
        }
    }
}

struct Reader<'a> {
    rest: &'a str,
    line: usize,
    file: &'a str,
}

impl<'a> Reader<'a> {
    fn place(&self) -> String {
        format!("line {} of {}", self.line, self.file)
    }

    fn expected(&self, what: &str) -> String {
        format!("{} needs {what}", self.place())
    }

    fn take_while(&mut self, belongs: impl Fn(char) -> bool) -> &'a str {
        let (taken, rest) = self.rest.split_at(self.rest.find(|character| !belongs(character)).unwrap_or(self.rest.len()));
        self.line += taken.matches('\n').count();
        self.rest = rest;
        taken
    }

    fn skip_spaces_and_comments(&mut self) {
        self.take_while(char::is_whitespace);
        while self.rest.starts_with('#') {
            self.take_while(|character| character != '\n');
            self.take_while(char::is_whitespace);
        }
    }

    /// Takes a sign if it comes next.
    fn takes(&mut self, sign: char) -> bool {
        self.skip_spaces_and_comments();
        let Some(rest) = self.rest.strip_prefix(sign) else { return false };
        self.rest = rest;
        true
    }

    fn name(&mut self, expected: &str) -> Result<String, String> {
        self.skip_spaces_and_comments();
        match self.take_while(|character| character.is_ascii_alphanumeric() || "_-".contains(character)) {
            "" => Err(self.expected(expected)),
            name => Ok(name.to_ascii_lowercase()),
        }
    }

    fn value(&mut self) -> Result<Value, String> {
        for quote in ['"', '\''] {
            if self.takes(quote) {
                return Ok(Value { text: self.rest_of_quoted(quote)?, is_quoted: true });
            }
        }
        match self.take_while(|character| !character.is_whitespace() && !"#;,={}\"'".contains(character)) {
            "" => Err(self.expected("a value")),
            text => Ok(Value { text: text.to_owned(), is_quoted: false }),
        }
    }

    /// Only double quotes know escapes.
    fn rest_of_quoted(&mut self, quote: char) -> Result<String, String> {
        let unclosed = self.expected("a closing quote");
        let mut text = String::new();
        loop {
            text += self.take_while(|character| character != quote && (character != '\\' || quote == '\''));
            let mut characters = self.rest.chars();
            let is_closed = characters.next().ok_or(&unclosed)? == quote;
            if !is_closed {
                text.push(match characters.next().ok_or(&unclosed)? {
                    'n' => '\n',
                    'r' => '\r',
                    't' => '\t',
                    other => other,
                });
            }
            self.rest = characters.as_str();
            if is_closed {
                return Ok(text);
            }
        }
    }

    /// Reads from behind the `=` to the end of the parameter.
    fn values(&mut self) -> Result<Vec<Value>, String> {
        let mut values = Vec::new();
        if self.takes(';') {
            return Ok(values);
        }
        loop {
            values.push(self.value()?);
            let unended = self.expected("a semicolon or a comma after its value");
            if self.takes(';') {
                return Ok(values);
            } else if !self.takes(',') {
                return Err(unended);
            }
        }
    }

    /// Reads from behind the `{` to the end of the block.
    fn block(&mut self, name: String, depth: usize) -> Result<Block, String> {
        let mut block = Block { name, place: self.place(), ..Block::default() };
        while !self.takes('}') {
            if self.rest.is_empty() {
                return Err(format!("the block at {} is not closed", block.place));
            }
            let name = self.name("a parameter, a block or a closing brace")?;
            if self.takes('=') {
                block.parameters.push((name, self.values()?));
            } else if depth < DEPTH_MAX && self.takes('{') {
                block.blocks.push(self.block(name, depth + 1)?);
            } else {
                return Err(self.expected("= after the name of a parameter"));
            }
        }
        Ok(block)
    }
}

/// The error names the line that Ganesha would refuse too.
pub(super) fn read(text: &str, file: &str) -> Result<Vec<Item>, String> {
    let mut reader = Reader { rest: text, line: 1, file };
    let mut items = Vec::new();
    loop {
        let is_directive = reader.takes('%');
        if reader.rest.is_empty() {
            return Ok(items);
        }
        let name = reader.name("a block, as in EXPORT { … }")?;
        if is_directive {
            items.push(Item::Directive { name, place: reader.place(), target: reader.value()?.text });
        } else if reader.takes('{') {
            items.push(Item::Block(reader.block(name, 1)?));
        } else {
            return Err(reader.expected("an opening brace, as in EXPORT { … }"));
        }
    }
}
