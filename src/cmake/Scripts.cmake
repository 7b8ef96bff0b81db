# SPDX-License-Identifier: MIT
# Turns the declarations of src/store/redis/scripts/interface.cmake into two headers: script_values.hpp has the named values,
# and scripts.hpp has the text and the arguments of each Lua script. The names in the Lua files are replaced here, so they
# cost the server nothing. A name that is not declared stops the build, and so does an argument that its script never reads.

# klock_values(GROUP NAME[=TEXT]...)
# Declares strings that are GROUP.NAME in Lua and GROUP::NAME in C++. The default for TEXT is NAME. Lua also gets GROUP.all,
# which is all texts in a row, for a character class in a pattern.
function(klock_values group)
  set(all "")
  string(APPEND values_code "struct ${group} {\n")
  foreach(value IN LISTS ARGN)
    string(REGEX REPLACE "=.*" "" name ${value})
    string(REGEX REPLACE ".*=" "" text ${value})
    string(APPEND values_code "  static constexpr std::string_view ${name} = \"${text}\";\n")
    string(APPEND all ${text})
    set(${group}.${name} "'${text}'" PARENT_SCOPE)
  endforeach()
  set(${group}.all "'${all}'" PARENT_SCOPE)
  set(values_code "${values_code}};\n\n" PARENT_SCOPE)
endfunction()

# Appends the files PART.lua to the caller's `lua`, without comments and with each name replaced. Removes the arguments that
# the files read from the caller's `unread`.
function(klock_append_lua)
  set(any_name "[A-Z][A-Za-z_]*\\.[A-Za-z0-9_]+")
  foreach(part IN LISTS ARGN)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${directory}/${part}.lua)
    file(READ ${directory}/${part}.lua code)
    string(REGEX REPLACE "--[^\n]*" "" code "${code}")
    if(code MATCHES "ARGV")
      message(FATAL_ERROR "${part}.lua uses ARGV; write Arg.NAME")
    endif()
    string(REGEX MATCHALL "${any_name}" names "${code}")
    foreach(name IN LISTS names)
      if(NOT DEFINED ${name})
        message(FATAL_ERROR "${part}.lua uses ${name}, which interface.cmake does not declare for ${script}")
      endif()
      list(REMOVE_ITEM unread ${name})
    endforeach()
    string(REGEX REPLACE "${any_name}" "@\\0@" code "${code}")
    string(CONFIGURE "${code}" code @ONLY)
    string(APPEND lua "${code}")
  endforeach()
  set(lua "${lua}" PARENT_SCOPE)
  set(unread "${unread}" PARENT_SCOPE)
endfunction()

# Sets `lua` to the whole text of the script that klock_script() has parsed, and `lua_of_many` to its form for many calls.
function(klock_assemble_lua)
  set(position 1)
  foreach(name IN LISTS its_ARGUMENTS)
    set(Arg.${name} "ARGV[${position}]")
    math(EXPR position "${position} + 1")
  endforeach()
  set(unread ${its_ARGUMENTS} ${its_LIST})
  list(TRANSFORM unread PREPEND Arg.)

  set(lua "")
  list(POP_FRONT its_BASE first_part)
  klock_append_lua(${first_part})
  set(head "${lua}")
  set(lua "")
  klock_append_lua(${its_BASE})
  if(its_FAST_PATH)
    string(APPEND lua "repeat -- fast path\n")
    klock_append_lua(${its_FAST_PATH})
    string(APPEND lua "until true\n")
  endif()
  klock_append_lua(${its_LIBRARY})
  string(APPEND lua "local function main()\n")
  if(its_LIST)
    # unpack() would fail for more than 8000 items.
    set(Arg.${its_LIST} LIST)
    string(APPEND lua "local LIST = {}\nfor i = ${position}, #ARGV do LIST[#LIST + 1] = ARGV[i] end\n")
  endif()
  klock_append_lua(${script})
  string(APPEND lua "end\nreturn ${its_REPLY_BY}(main())\n")
  if(unread)
    message(FATAL_ERROR "the script ${script} never reads ${unread}")
  endif()
  set(body "${lua}")
  set(lua "${head}local function call_script(KEYS, ARGV)\n${body}end\n")
  set(Arg.all ARGV)
  klock_append_lua(many)
  string(REGEX REPLACE "\n[ \t\n]+" "\n" lua_of_many "${lua}")
  string(REGEX REPLACE "\n[ \t\n]+" "\n" lua "${head}${body}")
  set(lua "${lua}" PARENT_SCOPE)
  set(lua_of_many "${lua_of_many}" PARENT_SCOPE)
endfunction()

# Appends the constant k_NAME to the caller's `scripts_code`. `many` is its Script::many.
function(klock_define_script name lua many)
  string(SHA1 sha "${lua}")  # for EVALSHA, so that klock need not compute it at each start
  string(APPEND scripts_code "inline constexpr char k_${name}_text[] = R\"lua(${lua})lua\";\n"
                             "inline constexpr Script k_${name}{\"${sha}\", k_${name}_text, ${many}};\n")
  set(scripts_code "${scripts_code}" PARENT_SCOPE)
endfunction()

# klock_script(SCRIPT TYPE [BASE PART...] [FAST_PATH PART] [LIBRARY PART...] [REPLY_BY FUNCTION] [MANY] [ARGUMENTS NAME...]
#              [LIST NAME])
# Declares a script that consists of the parts in this order, and then of SCRIPT.lua.
#   FAST_PATH  either returns the script's reply, or goes on to the other parts with `break`.
#   REPLY_BY   is a Lua function that makes the reply from what SCRIPT.lua returns.
#   MANY       adds a second script that makes many calls of this one (many.lua). It runs the first BASE part only once.
#   ARGUMENTS  are strings. Each is Arg.NAME in Lua, and a member of scripts::TYPE in C++.
#   LIST       is a last argument with any number of strings, which SCRIPT.lua gets as a table.
function(klock_script script type)
  cmake_parse_arguments(PARSE_ARGV 2 its MANY "FAST_PATH;REPLY_BY;LIST" "BASE;LIBRARY;ARGUMENTS")
  if(its_UNPARSED_ARGUMENTS)
    message(FATAL_ERROR "the declaration of ${script} has unknown words: ${its_UNPARSED_ARGUMENTS}")
  endif()
  klock_assemble_lua()
  set(many nullptr)
  if(its_MANY)
    klock_define_script(${script}_many "${lua_of_many}" nullptr)
    set(many &k_${script}_many)
  endif()
  klock_define_script(${script} "${lua}" ${many})
  string(APPEND scripts_code "struct ${type} {\n  static constexpr const Script& k_script = k_${script};\n")
  foreach(name IN LISTS its_ARGUMENTS)
    string(APPEND scripts_code "  Argument ${name};\n")
  endforeach()
  list(JOIN its_ARGUMENTS ", " members)
  set(members "{${members}}")
  if(its_LIST)
    string(APPEND scripts_code "  ListArgument ${its_LIST};\n")
    string(APPEND members ", ${its_LIST}.value")
  endif()
  string(APPEND scripts_code "  std::vector<std::string_view> argv() const { return argv_of(${members}); }\n};\n\n")
  set(scripts_code "${scripts_code}" PARENT_SCOPE)
endfunction()

# Reads DIRECTORY/interface.cmake, and writes the two headers into the directory OUTPUT.
function(klock_embed_scripts directory output)
  include(${directory}/interface.cmake)
  set(head "// Generated from ${directory}/interface.cmake; do not edit.\n#pragma once\n")
  file(CONFIGURE OUTPUT ${output}/script_values.hpp @ONLY CONTENT [[@head@
#include <string_view>

namespace klock::redis {

@values_code@}  // namespace klock::redis
]])
  file(CONFIGURE OUTPUT ${output}/scripts.hpp @ONLY CONTENT [[@head@
#include "store/redis/schema/script.hpp"
#include "store/redis/schema/script_values.hpp"

namespace klock::redis::scripts {

@scripts_code@}  // namespace klock::redis::scripts
]])
endfunction()
